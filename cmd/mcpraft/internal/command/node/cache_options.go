package node

import (
	"fmt"

	"github.com/mcpraft/mcpraft/cmd/mcpraft/config"
	"github.com/mcpraft/mcpraft/server/calls/cache"
)

// cacheOptions returns the options of this node's cache levels.
func cacheOptions(c *config.Cache) (cache.Options, error) {
	redisTLS, err := c.Redis.ClientTLS()
	if err != nil {
		return cache.Options{}, fmt.Errorf("cache.redis: %w", err)
	}
	options := cache.Options{
		Memory:  c.Memory.Bytes(),
		MaxSize: c.MaxSize,
		Disk:    c.Disk.Bytes(),
		Redis: cache.RedisOptions{
			Addr:    c.Redis.Addr,
			TLS:     redisTLS,
			User:    c.Redis.User,
			Prefix:  c.Redis.Prefix,
			Timeout: c.Redis.Timeout.Std(),
		},
	}
	if c.Redis.PasswordFile != "" {
		options.Redis.Password = c.Redis.ReadPassword
	}
	return options, nil
}
