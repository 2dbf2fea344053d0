package masters

import (
	"cmp"
	"context"
	"os"
	"testing"

	"github.com/ory/dockertest/v3"
	"github.com/ory/dockertest/v3/docker"
	"github.com/redis/go-redis/v9"

	"github.com/redquorum/locks/internal/testsupport/redistest"
)

// bridge is Docker's network for containers.
const bridge = "bridge"

// container is a master that runs in Docker.
type container struct {
	tb testing.TB
	in *docker.Client
	id string
	db *redis.Client
}

// startContainers starts masters in Docker, with the image REDLOCK_REDIS_IMAGE, or redis:7.
func startContainers(tb testing.TB, n int) []*Master {
	tb.Helper()
	pool, err := dockertest.NewPool("")
	if err == nil {
		err = pool.Client.Ping()
	}
	if err != nil {
		tb.Fatalf("REDLOCK_MASTERS is docker, and there is none: %v", err)
	}
	repository, tag := docker.ParseRepositoryTag(cmp.Or(os.Getenv("REDLOCK_REDIS_IMAGE"), "redis:7"))
	masters := make([]*Master, n)
	for i := range masters {
		port := redistest.FreePort(tb) // a port that Docker chooses would change with a restart
		ran, err := pool.RunWithOptions(&dockertest.RunOptions{
			Repository: repository, Tag: tag,
			Entrypoint:   []string{"redis-server"}, // not every image has an entrypoint
			Cmd:          allow("--save", "", "--protected-mode", "no"),
			ExposedPorts: []string{"6379/tcp"},
			PortBindings: map[docker.Port][]docker.PortBinding{"6379/tcp": {{HostIP: "127.0.0.1", HostPort: port}}},
		})
		must(tb, err)
		addr := "127.0.0.1:" + port
		c := container{tb: tb, in: pool.Client, id: ran.Container.ID, db: redis.NewClient(&redis.Options{Addr: addr})}
		tb.Cleanup(func() {
			_ = c.db.Close()
			_ = ran.Close()
		})
		masters[i] = &Master{Host: c, Network: c, DB: c.db, tb: tb, link: newLink(tb, app(addr))}
		c.waitUp()
	}
	return masters
}

func (c container) Pause()  { must(c.tb, c.in.PauseContainer(c.id)) }
func (c container) Resume() { must(c.tb, c.in.UnpauseContainer(c.id)) }
func (c container) Kill()   { must(c.tb, c.in.KillContainer(docker.KillContainerOptions{ID: c.id})) }

func (c container) Restart() {
	must(c.tb, c.in.StartContainer(c.id, nil))
	c.waitUp()
}

func (c container) Disconnect() {
	must(c.tb, c.in.DisconnectNetwork(bridge, docker.NetworkConnectionOptions{Container: c.id}))
}

func (c container) Connect() {
	must(c.tb, c.in.ConnectNetwork(bridge, docker.NetworkConnectionOptions{Container: c.id}))
	c.waitUp()
}

func (c container) waitUp() {
	redistest.Eventually(c.tb, "redis-server is up in its container", func() bool { return c.db.Ping(context.Background()).Err() == nil })
}
