//go:build compat

package compat_test

// usage is a sequence of scripts that runs once in each of its setups.
type usage struct {
	name    string
	setups  []setup
	scripts []script
}

// setup is a number of new masters, and the clients' settings.
type setup struct {
	masters int
	env     string // assignments, separated by spaces
}

// script is shell code that succeeds by exiting with 0. It uses the command as redlock, and the library through the
// function in prelude. $A, $B and $C are the masters as host:port.
type script struct {
	text      string
	changelog string // if the script fails on purpose: words from the entry that announces it
}

var (
	one   = []setup{{masters: 1}}
	three = []setup{{masters: 3}}

	// With the guard on, fewer than three new masters are quarantined for the maximum TTL, so that is short.
	allSetups = []setup{
		{1, ""},
		{1, "REDLOCK_MAX_TTL=30s"},
		{1, "REDLOCK_RESTART_GUARD=on REDLOCK_MAX_TTL=1s"},
		{2, ""},
		{2, "REDLOCK_MAX_TTL=30s"},
		{2, "REDLOCK_RESTART_GUARD=on REDLOCK_MAX_TTL=1s"},
		{3, ""},
		{3, "REDLOCK_MAX_TTL=30s REDLOCK_TTL=20s REDLOCK_KEY_PREFIX=app:locks REDLOCK_LABEL=web-1"},
		{3, "REDLOCK_RESTART_GUARD=off"},
		{3, "REDLOCK_RESTART_GUARD=off REDLOCK_MAX_TTL=30s"},
	}
)

var usages = []usage{
	{"locks", allSetups, []script{
		{text: `call 'mutex fair group semaphore reader writer' job acquire extend verify holders release do`},
		{text: `call mutex job health`},
		{text: `redlock run job -- sh -c 'test "$REDLOCK_TOKEN" -gt 0'`},
		{text: `redlock status job`},
		{text: `redlock list`},
		{text: `redlock doctor; test $? -le 1`}, // 1: warnings
	}},
	{"flags", three, []script{
		{text: `redlock run job -- sh -c 'exit 3'; test $? = 3`},
		{text: `redlock run job -- no-such-command; test $? = 127`},
		{text: `redlock run --max-hold 200ms job -- sleep 60; test $? = 124`},
		{text: `redlock run --ttl 30s --wait 1m --max-hold 1h --kill-after 1s job -- true`},
		{text: `redlock run --ttl 5m --max-ttl 5m job -- true`},
		{text: `redlock run --max-hold 1d job -- true`},
		{text: `redlock run job --fair --label 'web 1' -- true`},
		{text: `redlock run --fair=true --quiet=false job -- true`},
		{text: `redlock run orders invoices -- true`},
		{text: `redlock run --permits 2 job -- true`},
		{text: `redlock run --shared job -- true && redlock run --writer job -- true`},
		{text: `redlock run --min-hold 1m --release-on-failure retried -- false; redlock run --wait 0 retried -- true`},
		{text: `redlock run --min-hold 1h daily -- true && { redlock run --wait 0 daily -- true; test $? = 75; }`},
		{text: `redlock run --wait 0 -q -E 0 daily -- false`},
		{text: `redlock status --json daily | grep daily`},
		{text: `redlock list --json 'da*' | grep daily`},
		{text: `redlock release --yes daily && redlock run --wait 30s daily -- true`},
		{text: `redlock doctor --wait 30s`},
		{text: `redlock version && redlock --help && redlock completion bash`},
		{text: `redlock run --fair true job -- true`, changelog: "`redlock run --fair true job`"},
	}},
	{"addresses", three, []script{
		{text: `redlock run --node $A --node $B --node $C job -- true`},
		{text: `redlock run --node redis://$A/2 --node redis://$B/2 --node redis://$C/2 job -- true`},
		{text: `REDLOCK_NODES="$A $B $C" redlock run job -- true`},
		{text: `export REDLOCK_NODES="$A, $B, $C"; call mutex job do`},
		{text: `export REDLOCK_NODES="valkey://$A,valkey://$B,valkey://$C"; call mutex job do`},
		{text: `redlock run --node "redis://$A?dial_timeout=5s&client_name=cron" other -- true`},
		{text: `REDLOCK_NODES="redis://$A,$B,$C/3" redlock run job -- true`, changelog: "`redis://a:1,b:2/3`"},
	}},
	{"prefixes", one, []script{
		{text: `redlock run --key-prefix '' job -- true`},
		{text: `redlock run --key-prefix '{app}:locks' job -- true`},
		{text: `redlock run --key-prefix '$Default' job -- true`},
		{text: `export REDLOCK_KEY_PREFIX='my app/锁'; call mutex job do && redlock run job -- true`},
		{text: `REDLOCK_UNKNOWN=1 redlock run job -- true`},
		{text: `export REDLOCK_KEY_PREFIX='a # b'; call mutex job do`, changelog: "`REDLOCK_KEY_PREFIX` with a comment"},
	}},
	{"names", one, []script{
		withName(`orders:42`),
		withName(`/var/data/My Report.pdf`),
		withName(`%2Fvar%2Fdata`),
		withName(`"public"."orders"`),
		withName(`$Default`),
		withName(`$(JOB)`),
		withName(`{tenant}:a*[1]?`),
		withName(`Doe, Jane`),
		withName(` padded `),
		withName(`–résumé 锁`),
		withName(`https://example.com/a?b=c#d`),
		withName(`DOMAIN\user`),
		withName(`true`),
		withName(`30m`),
		withName(`replica:7001`),
		{text: `call mutex "$(printf 'a\tb')" do`},
		{text: `redlock run "$(printf 'job\r')" -- true`, changelog: "control character"},
		{text: `redlock status 'Doe, Jane'`},
	}},
}

// withName returns a script that locks a name through the library and the command. The name contains no single quote.
func withName(name string) script {
	return script{text: `export NAME='` + name + `'; call mutex "$NAME" do && ` +
		`redlock run "$NAME" -- sh -c 'test "$REDLOCK_NAME" = "$NAME"'`}
}
