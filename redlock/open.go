package redlock

import (
	"fmt"
	"reflect"
	"slices"
	"strconv"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/redquorum/locks/internal/drift"
	"github.com/redquorum/locks/internal/env"
	"github.com/redquorum/locks/internal/node"
	"github.com/redquorum/locks/internal/node/redisnode"
)

// New returns a client that locks on your Redis clients, one for each master. It does no I/O.
//
// Use 3 or 5 masters: one of three may fail, or two of five. They must be independent of each other, not replicas or
// shards. You can pass
//
//   - a *redis.Client, also one from redis.NewFailoverClient. The lock client opens its own connections to the same
//     server, with the same credentials, dialer and OnConnect. It has its own time limits and retries, so yours can
//     suit a cache.
//   - a *redis.ClusterClient. The whole cluster counts as one master. The lock client uses it as it is, with its
//     limits. A shard that does not answer does not hold up the others.
//   - any other redis.UniversalClient, such as a type of yours that embeds a *redis.Client. It is used as it is too, and
//     treated as a cluster, as it may be one: all names of a group must be in the same slot, and there is no restart
//     guard. If it is none, pass the *redis.Client itself.
//
// Your clients stay yours. Close them after the lock client.
//
// The error matches ErrInvalid if there are no masters, a client is nil, two clients are the same or have the same
// address, a client is a *redis.Ring, or an option is not acceptable.
func New[C redis.UniversalClient](nodes []C, opts ...ClientOption) (*Client, error) {
	config, err := newClientConfig("new", len(nodes), opts)
	if err != nil {
		return nil, err
	}
	specs := make([]spec, len(nodes))
	for i, c := range nodes {
		s, problem := specOf(c)
		if problem != "" {
			return nil, invalid("new", "", "master %d: %s", i+1, problem)
		}
		specs[i] = s
	}
	return connect("new", config, specs)
}

// Open returns a client that locks on the masters at these URLs, one for each master. It opens its own connections, but
// only when they are needed: so it succeeds even if a master is down. Client.Health checks that.
//
// URLs are those of redis.ParseURL: redis://user:password@host:port/db, rediss:// for TLS, unix:// for a socket. New
// says which masters to use.
//
// The error matches ErrInvalid if there are no URLs, a URL is malformed, two have the same address, or an option is not
// acceptable. It does not show a malformed URL, as there may be a password in it.
func Open(urls []string, opts ...ClientOption) (*Client, error) {
	return open(&env.Settings{URLs: urls}, opts)
}

func open(s *env.Settings, opts []ClientOption) (*Client, error) {
	config, err := newClientConfig("open", len(s.URLs), opts)
	if err != nil {
		return nil, err
	}
	masters, err := s.Masters()
	if err != nil {
		return nil, invalid("open", "", "%v", err)
	}
	specs := make([]spec, len(masters))
	for i, opt := range masters {
		specs[i] = spec{address: opt.Network + ":" + opt.Addr, options: opt}
	}
	return connect("open", config, specs)
}

// spec is a master that has no connection yet.
type spec struct {
	client  redis.UniversalClient // nil: there are only options
	address string                // "" if it cannot be known
	options *redis.Options        // nil: the client is used as it is
}

// isWatched reports whether a Sentinel tells where the master is.
func (s spec) isWatched() bool { return s.options != nil && s.address == "" }

// specOf returns the spec for a user's client, or says why it cannot be used.
func specOf(c redis.UniversalClient) (s spec, problem string) {
	if v := reflect.ValueOf(c); !v.IsValid() || v.Kind() == reflect.Pointer && v.IsNil() {
		return spec{}, "the client is nil"
	}
	switch c := c.(type) {
	case *redis.Client:
		opt := c.Options()
		s = spec{client: c, options: opt}
		if opt.Addr != redisnode.FailoverAddr {
			s.address = opt.Network + ":" + opt.Addr
		}
		return s, ""
	case *redis.Ring:
		return spec{}, "a *redis.Ring spreads keys over several servers; pass a *redis.Client for each master"
	default:
		return spec{client: c}, ""
	}
}

// connect checks that all masters are different, and makes the client.
func connect(op string, config *clientConfig, specs []spec) (*Client, error) {
	if len(specs) == 0 {
		return nil, invalid(op, "", "no masters; pass 3 or 5")
	}
	for i, a := range specs {
		for j, b := range specs[:i] {
			switch {
			case a.client != nil && same(a.client, b.client):
				return nil, invalid(op, "", "masters %d and %d are the same client; pass one client for each master", j+1, i+1)
			case a.address != "" && a.address == b.address:
				return nil, invalid(op, "", "masters %d and %d have the same address %s; pass each master once", j+1, i+1, a.options.Addr)
			}
		}
	}
	slotted := slices.ContainsFunc(specs, func(s spec) bool { return s.options == nil })
	var lag time.Duration
	if slices.ContainsFunc(specs, spec.isWatched) {
		lag = redisnode.FailoverLag + config.timeout()
	}
	config.setGuard(len(specs), slotted, lag)
	fleet := redisnode.Fleet{Guard: config.guard, Blind: config.warnBlind}
	nodes := make([]node.Node, len(specs))
	for i, s := range specs {
		nodes[i] = s.open(i, config, &fleet)
	}
	return newClient(config, nodes, drift.System{}, slotted), nil
}

func (s spec) open(i int, config *clientConfig, fleet *redisnode.Fleet) node.Node {
	switch {
	case s.options == nil:
		return redisnode.Over("master "+strconv.Itoa(i+1), s.client, config.timeout())
	case s.isWatched():
		return fleet.Open(fmt.Sprintf("master %d (Sentinel)", i+1), s.options, config.timeout())
	default:
		return fleet.Open(s.options.Addr, s.options, config.timeout())
	}
}

// same reports whether both are the same client. If their type cannot be compared, they are not.
func same(a, b redis.UniversalClient) bool {
	return reflect.ValueOf(a).Comparable() && any(a) == any(b)
}
