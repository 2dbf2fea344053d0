// Package peers opens other libraries on the masters of a test.
package peers

import (
	"errors"
	"strings"

	"github.com/go-redsync/redsync/v4"
	redsyncredis "github.com/go-redsync/redsync/v4/redis"
	"github.com/go-redsync/redsync/v4/redis/goredis/v9"
	"github.com/redis/go-redis/v9"
)

// Redsync opens redsync on the masters at the URLs, over one go-redis client with default options for each.
func Redsync(urls []string) (sync *redsync.Redsync, closeAll func() error, err error) {
	clients, pools := make([]*redis.Client, len(urls)), make([]redsyncredis.Pool, len(urls))
	for i, u := range urls {
		if clients[i], err = connect(u); err != nil {
			return nil, nil, err
		}
		pools[i] = goredis.NewPool(clients[i])
	}
	return redsync.New(pools...), func() error {
		var errs []error
		for _, c := range clients {
			errs = append(errs, c.Close())
		}
		return errors.Join(errs...)
	}, nil
}

func connect(url string) (*redis.Client, error) {
	if rest, ok := strings.CutPrefix(url, "redis+sentinel://"); ok {
		opt, err := redis.ParseFailoverURL("redis://" + rest)
		if err != nil {
			return nil, err
		}
		return redis.NewFailoverClient(opt), nil
	}
	opt, err := redis.ParseURL(url)
	if err != nil {
		return nil, err
	}
	return redis.NewClient(opt), nil
}
