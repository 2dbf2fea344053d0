package redlock

import (
	"reflect"
	"strconv"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/redquorum/locks/internal/env"
	"github.com/redquorum/locks/internal/node"
	"github.com/redquorum/locks/internal/node/redisnode"
	"github.com/redquorum/locks/internal/roster"
)

// nodeSpec describes how to reach a master.
type nodeSpec struct {
	env.Master                       // zero: client is used as it is
	client     redis.UniversalClient // the user's; nil for a URL
	addresses  []string              // as far as they are known
}

func (s nodeSpec) usesSentinel() bool {
	return s.Sentinel != nil || s.Server != nil && s.Server.Addr == redisnode.FailoverAddr
}

// isSlotted reports whether the master is or may be a cluster.
func (s nodeSpec) isSlotted() bool { return s.Server == nil && s.Sentinel == nil }

// isWrapped reports whether the user's client carries the commands, one pipeline at a time.
func (s nodeSpec) isWrapped() bool { return s.Master == env.Master{} }

// nodeSpecOf describes a user's client, or returns why it is unusable.
func nodeSpecOf(c redis.UniversalClient) (s nodeSpec, problem string) {
	if v := reflect.ValueOf(c); !v.IsValid() || v.Kind() == reflect.Pointer && v.IsNil() {
		return nodeSpec{}, "the client is nil"
	}
	switch c := c.(type) {
	case *redis.Client:
		s = nodeSpec{Master: env.Master{Server: c.Options()}, client: c}
		if !s.usesSentinel() {
			s.addresses = s.Addresses()
		}
		return s, ""
	case *redis.Ring:
		return nodeSpec{}, "a *redis.Ring spreads keys over several servers; pass a *redis.Client for each master"
	default:
		return nodeSpec{client: c}, ""
	}
}

func (s nodeSpec) open(i int, servers *redisnode.ServerRegistry, timeout time.Duration) *redisnode.Node {
	name := "master " + strconv.Itoa(i+1)
	switch {
	case s.Sentinel != nil:
		client := s.NewClient(timeout)
		viaClient, _ := nodeSpecOf(client)
		n := viaClient.open(i, servers, timeout)
		n.Own(client)
		return n
	case s.Cluster != nil:
		return servers.OpenCluster(name, s.ClusterOptions(timeout), timeout)
	case s.isWrapped():
		return servers.Wrap(name, s.client, timeout)
	case s.usesSentinel():
		return servers.Open(name+" (Sentinel)", s.Server, timeout)
	default:
		return servers.Open(s.Server.Addr, s.Server, timeout)
	}
}

// db returns the number of the database, or [roster.UnknownDB].
func (s nodeSpec) db() int {
	if s.isWrapped() {
		return roster.UnknownDB
	}
	return s.DB()
}

// describe names the master behind n so that the operator of another client can recognize it.
func (s nodeSpec) describe(n node.Node) string {
	name := n.String()
	server, _ := n.(*redisnode.Node)
	cluster, _ := s.client.(*redis.ClusterClient)
	switch {
	case s.Sentinel != nil:
		name = s.Sentinel.MasterName + " (Sentinel)"
	case s.usesSentinel() && server.RemoteAddr() != "": // go-redis does not reveal the master's name
		name = server.RemoteAddr() + " (Sentinel)"
	case s.Cluster != nil:
		name = s.Cluster.Addrs[0] + " (cluster)"
	case cluster != nil && len(cluster.Options().Addrs) > 0:
		name = cluster.Options().Addrs[0] + " (cluster)"
	}
	if s.db() > 0 {
		name += "/" + strconv.Itoa(s.db())
	}
	return name
}
