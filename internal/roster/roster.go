// Package roster finds clients that share a master and a key prefix, but not enough masters to exclude each other.
//
// A client that uses locks stores a [Card] on its masters. Clients with the same configuration share one, so the roster
// does not grow with the fleet. A master whose identity is in doubt counts as shared, to avoid false alarms.
package roster

import (
	"cmp"
	"slices"
	"strconv"
	"time"

	"github.com/redquorum/locks/internal/node"
	"github.com/redquorum/locks/internal/quorum"
)

const (
	// Interval is the minimum time between two announcements of a client.
	Interval = 20 * time.Second
	// liveFor is how long a card counts as that of a live client. Changes of masters must be at least that far apart.
	liveFor = time.Minute
)

// Entry is a card as one client sees it. Its strings are untrusted.
type Entry struct {
	Card
	Age      time.Duration
	FoundOn  []int // the indexes of the reader's masters that store it
	Disjoint bool  // a majority of its masters can be disjoint from a majority of the reader's
}

// Live reports whether a client with this configuration has used locks within the last minute.
func (e *Entry) Live() bool { return e.Age < liveFor }

// Guarded reports whether clients with this configuration use the restart guard.
func (e *Entry) Guarded() bool { return e.MaxTTL > 0 }

// Mismatch reports whether e belongs to a live client that can hold the same lock as the reader.
func (e *Entry) Mismatch() bool { return e.Disjoint && e.Live() }

// Merge returns the valid cards in the masters' replies to a [node.Roster], newest first, as the client with the card
// own sees them.
func Merge(own Card, replies []node.Vote) []*Entry {
	var all []*Entry
	byID := map[string]*Entry{}
	for i, v := range replies {
		if v.Server == nil {
			continue
		}
		for _, stored := range v.Server.Cards {
			id, card, ok := decode(stored.Text)
			if !ok {
				continue
			}
			e, age := byID[id], max(0, v.Server.Time.Sub(stored.Time))
			if e == nil {
				e = &Entry{Card: card, Age: age}
				byID[id], all = e, append(all, e)
			} else if age < e.Age {
				e.Card, e.Age = card, age
			}
			e.FoundOn = append(e.FoundOn, i)
		}
	}
	for _, e := range all {
		e.Disjoint = !majoritiesIntersect(len(replies), len(e.Servers), e.maxShared(own, replies))
	}
	slices.SortStableFunc(all, func(a, b *Entry) int { return cmp.Compare(a.Age, b.Age) })
	return all
}

// Distinct drops the entries that differ from a newer one only in the IDs of the masters, as they do after a restart.
func Distinct(newestFirst []*Entry) (distinct []*Entry) {
	for _, e := range newestFirst {
		supersedes := func(newer *Entry) bool {
			return slices.Equal(newer.Nodes, e.Nodes) && newer.MaxTTL == e.MaxTTL && newer.Version == e.Version &&
				(newer.Disjoint || !e.Disjoint)
		}
		if !slices.ContainsFunc(distinct, supersedes) {
			distinct = append(distinct, e)
		}
	}
	return distinct
}

// Recent returns the live entries or, if there are none, the newest, such as that of a cron job.
func Recent(newestFirst []*Entry) []*Entry {
	n := min(1, len(newestFirst))
	for n < len(newestFirst) && newestFirst[n].Live() {
		n++
	}
	return newestFirst[:n]
}

// maxShared returns how many masters the writer of e and the reader have in common, at most.
func (e *Entry) maxShared(own Card, replies []node.Vote) (shared int) {
	for i, v := range replies {
		if slices.Contains(e.FoundOn, i) || e.mayList(v.Server, own.db(i)) {
			shared++
		}
	}
	for _, ids := range e.Servers {
		if len(ids) == 0 { // the writer could not identify it, so it may be any of the reader's
			shared++
		}
	}
	return min(shared, len(replies), len(e.Servers))
}

// mayList reports whether a database of a server can be one of the masters of e.
func (e *Entry) mayList(s *node.Server, db int) bool {
	ids := identities(s)
	for i, theirs := range e.Servers {
		if slices.ContainsFunc(ids, func(id string) bool { return slices.Contains(theirs, id) }) {
			return e.db(i) == db || e.db(i) == UnknownDB || db == UnknownDB
		}
	}
	return ids == nil || minUptime(s) <= e.Age // it may have restarted
}

// minUptime returns how long the server has been running, at least. Redis measures that with its wall clock, so a
// forward step inflates it.
func minUptime(s *node.Server) time.Duration {
	seconds, _ := strconv.Atoi(s.Info["uptime_in_seconds"])
	return time.Duration(seconds-1) * time.Second // Redis counts whole seconds, which can be one too many
}

// majoritiesIntersect reports whether every majority of n masters intersects every majority of m masters, if the two
// lists have shared masters in common. Each majority can use all unshared masters, and needs shared ones for the rest.
func majoritiesIntersect(n, m, shared int) bool {
	needed := func(masters int) int { return max(0, quorum.Size(masters)-(masters-shared)) }
	return needed(n)+needed(m) > shared
}
