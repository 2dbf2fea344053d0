package fencing_test

import (
	"database/sql"
	"errors"
	"slices"
	"strings"
	"testing"

	"github.com/redquorum/locks/fencing"
)

// newDatabase returns how to connect to a new PostgreSQL database with the default search path. It has a role of the given
// name, which owns a schema of that name.
func newDatabase(t *testing.T, d database, role string) (dsn string) {
	t.Helper()
	server, name, _ := strings.Cut(d.fresh(t), " search_path=")
	mustExec(t, open(t, d.driver, server), "CREATE DATABASE "+name)
	dsn = server + " dbname=" + name
	mustExec(t, open(t, d.driver, dsn), "CREATE ROLE "+role+" LOGIN; CREATE SCHEMA AUTHORIZATION "+role)
	return dsn
}

// sharesTokens calls EnsureSchema on both guards, and reports whether a check of the first makes one of the second stale.
func sharesTokens(t *testing.T, first, second *fencing.SQLGuard) bool {
	t.Helper()
	ctx := t.Context()
	if err := errors.Join(first.EnsureSchema(ctx), second.EnsureSchema(ctx), first.Check(ctx, "report", 34)); err != nil {
		t.Fatal(err)
	}
	err := second.Check(ctx, "report", 33)
	if err != nil && !errors.Is(err, fencing.ErrStale) {
		t.Fatal(err)
	}
	return err != nil
}

func roleWithSchema(t *testing.T, d database) {
	dsn := newDatabase(t, d, "reporter")
	admin, reporter := d.openStore(t, dsn), d.openStore(t, dsn+" user=reporter")
	for _, table := range []string{"fencing_tokens", "Billing_Tokens"} {
		shared, guard := admin.guard.WithTable(table), reporter.guard.WithTable(table)
		if err := shared.EnsureSchema(t.Context()); err != nil {
			t.Fatal(err)
		}
		if err := guard.EnsureSchema(t.Context()); err == nil || !strings.Contains(err.Error(), "denied for table") {
			t.Errorf("%s, without a grant: %v", table, err)
		}
		mustExec(t, admin.db, "GRANT SELECT, INSERT, UPDATE ON "+table+" TO reporter")
		if !sharesTokens(t, shared, guard) {
			t.Errorf("%s: a stale token was accepted", table)
		}
	}
	if !sharesTokens(t, reporter.guard.WithTable("public.fencing_tokens"), admin.guard) {
		t.Error("public.fencing_tokens is not the shared table")
	}
	if sharesTokens(t, admin.guard, reporter.guard.WithTable("reporter.fencing_tokens")) {
		t.Error("reporter.fencing_tokens is not a table of its own")
	}
}

func separateSchemas(t *testing.T, d database) {
	if sharesTokens(t, d.openStore(t, d.fresh(t)).guard, d.openStore(t, d.fresh(t)).guard) {
		t.Error("the schemas share their tokens")
	}
}

// mergeSQL is the step of CHANGELOG.md that merges the table of the role worker into the shared one.
const mergeSQL = `
	BEGIN;
	CREATE TABLE IF NOT EXISTS public.fencing_tokens (name text PRIMARY KEY, token bigint NOT NULL);
	INSERT INTO public.fencing_tokens AS seen (name, token) SELECT name, token FROM worker.fencing_tokens
	ON CONFLICT (name) DO UPDATE SET token = greatest(seen.token, excluded.token);
	GRANT USAGE ON SCHEMA public TO worker;
	GRANT SELECT, INSERT, UPDATE ON public.fencing_tokens TO worker;
	DROP TABLE worker.fencing_tokens;
	COMMIT;
`

func mergedTables(t *testing.T, d database) {
	dsn := newDatabase(t, d, "worker")
	web, worker := d.openStore(t, dsn), d.openStore(t, dsn+" user=worker")
	if sharesTokens(t, worker.guard, web.guard) { // the worker starts first, and so gets a table of its own
		t.Fatal("there is only one table")
	}
	ctx := t.Context()
	err := errors.Join(web.guard.Check(ctx, "stock", 34), worker.guard.Check(ctx, "stock", 33), worker.guard.Check(ctx, "mail", 34))
	if err != nil {
		t.Fatal(err)
	}
	wantTablesIn(t, web.db, "public", "worker")
	mustExec(t, web.db, mergeSQL)
	for _, s := range []store{worker, web} {
		wantStale(t, s.guard.WithTable("public.fencing_tokens"), "report", "stock", "mail")
	}
	wantTablesIn(t, web.db, "public")
}

// Neither role may use the schema public, which has no table.
func mergedTablesOfConfinedRoles(t *testing.T, d database) {
	dsn, roles := newDatabase(t, d, "mailer"), []string{"mailer", "packer"}
	admin := open(t, d.driver, dsn)
	mustExec(t, admin, "CREATE ROLE packer LOGIN; CREATE SCHEMA AUTHORIZATION packer; REVOKE ALL ON SCHEMA public FROM PUBLIC")
	guardOf := func(role string) *fencing.SQLGuard {
		return d.openStore(t, dsn+" user="+role+" search_path="+role).guard
	}
	for _, role := range roles {
		guard := guardOf(role)
		if err := errors.Join(guard.EnsureSchema(t.Context()), guard.Check(t.Context(), role, 34)); err != nil {
			t.Fatal(err)
		}
	}
	wantTablesIn(t, admin, roles...)
	for _, role := range roles {
		mustExec(t, admin, strings.ReplaceAll(mergeSQL, "worker", role))
	}
	for _, role := range roles {
		wantStale(t, guardOf(role).WithTable("public.fencing_tokens"), roles...)
	}
	wantTablesIn(t, admin, "public")
}

// tenantSQL is the step of CHANGELOG.md that gives a schema its own table, with the rows of the shared one.
const tenantSQL = `
	CREATE TABLE IF NOT EXISTS "acme-corp".fencing_tokens (name text PRIMARY KEY, token bigint NOT NULL);
	GRANT SELECT, INSERT, UPDATE ON "acme-corp".fencing_tokens TO acme;
	-- Only if the schema has already used the table in public, and while its services are stopped:
	INSERT INTO "acme-corp".fencing_tokens AS seen (name, token) SELECT name, token FROM public.fencing_tokens
	ON CONFLICT (name) DO UPDATE SET token = greatest(seen.token, excluded.token);
`

func tableOfTenant(t *testing.T, d database) {
	dsn := newDatabase(t, d, "acme")
	tenantDSN := dsn + ` user=acme search_path='"acme-corp",public'`
	admin, tenant := d.openStore(t, dsn), d.openStore(t, tenantDSN)
	if err := admin.guard.EnsureSchema(t.Context()); err != nil {
		t.Fatal(err)
	}
	mustExec(t, admin.db, `CREATE SCHEMA "acme-corp" AUTHORIZATION acme; GRANT SELECT, INSERT, UPDATE ON fencing_tokens TO acme`)
	if !sharesTokens(t, tenant.guard, admin.guard) {
		t.Fatal("the tenant has a table of its own already")
	}
	if err := tenant.guard.WithTable("acme-corp.fencing_tokens").EnsureSchema(t.Context()); !errors.Is(err, fencing.ErrInvalid) {
		t.Errorf("WithTable: got %v, want ErrInvalid", err)
	}
	mustExec(t, admin.db, tenantSQL)
	tenant = d.openStore(t, tenantDSN) // a restart, as the prepared statements of open connections keep their table
	if err := admin.guard.Check(t.Context(), "stock", 34); err != nil {
		t.Fatal(err)
	}
	wantStale(t, tenant.guard, "report")
	if err := tenant.guard.Check(t.Context(), "stock", 33); err != nil {
		t.Errorf("the tenant still uses the table in public: %v", err)
	}
	wantTablesIn(t, admin.db, "acme-corp", "public")
}

// wantStale calls EnsureSchema, as a process does at startup, and checks that the names reject the token 33.
func wantStale(t *testing.T, guard *fencing.SQLGuard, names ...string) {
	t.Helper()
	if err := guard.EnsureSchema(t.Context()); err != nil {
		t.Fatal(err)
	}
	for _, name := range names {
		if err := guard.Check(t.Context(), name, 33); !errors.Is(err, fencing.ErrStale) {
			t.Errorf("%s: got %v, want ErrStale", name, err)
		}
	}
}

func wantTablesIn(t *testing.T, db *sql.DB, schemas ...string) {
	t.Helper()
	got := queryStrings(t, db, `SELECT schemaname FROM pg_tables WHERE tablename = 'fencing_tokens';`)
	slices.Sort(got)
	if !slices.Equal(got, schemas) {
		t.Errorf("got tables in %q, want in %q", got, schemas)
	}
}
