package cache

import (
	"cmp"
	"context"
	"crypto/tls"
	"encoding/hex"
	"sync"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/redis/go-redis/v9/logging"
	"github.com/redis/go-redis/v9/maintnotifications"
)

// Defaults of Redis.
const (
	DefaultRedisPrefix  = "mcpraft"
	DefaultRedisTimeout = 20 * time.Millisecond
)

const (
	redisConnections = 64
	redisDial        = time.Second // for a connection that a probe waits for
)

// RedisOptions say where Redis is.
type RedisOptions struct {
	Addr     string                 // host:port; "": there is no such level
	TLS      *tls.Config            // nil: plain text
	User     string                 // "": the default one
	Password func() (string, error) // asked for each connection; nil: there is none
	Prefix   string                 // of the names of all values
	Timeout  time.Duration          // of one command; 0: DefaultRedisTimeout
}

// quiet keeps the library from writing to standard error: the alarm says what is wrong.
var quiet = sync.OnceFunc(logging.Disable)

// redisStore names values by a MAC of their keys, so that who reads Redis cannot test a guess of what was asked.
type redisStore struct {
	o      RedisOptions
	keys   Keys
	client *redis.Client
}

func newRedis(o RedisOptions, keys Keys) *redisStore {
	quiet()
	o.Timeout = cmp.Or(o.Timeout, DefaultRedisTimeout)
	slowest := max(redisDial, o.Timeout)
	options := &redis.Options{
		Addr: o.Addr, TLSConfig: o.TLS, Protocol: 2, PoolSize: redisConnections, DisableIdentity: true,
		MaintNotificationsConfig: &maintnotifications.Config{Mode: maintnotifications.ModeDisabled},

		// By default the library ignores deadlines and tries again: a Redis that hangs would cost each caller seconds.
		ContextTimeoutEnabled: true, MaxRetries: -1, DialerRetries: 1,
		DialTimeout: slowest, ReadTimeout: slowest, WriteTimeout: slowest,
	}
	if o.Password != nil {
		options.CredentialsProviderContext = func(context.Context) (user, password string, err error) {
			password, err = o.Password()
			return o.User, password, err
		}
	}
	return &redisStore{o: o, keys: keys, client: redis.NewClient(options)}
}

func (r *redisStore) name(k key) string {
	return r.o.Prefix + ":" + hex.EncodeToString(r.keys.MAC(purpose, k[:]))
}

func (r *redisStore) get(ctx context.Context, k key) ([]byte, error) { return r.read(ctx, r.name(k)) }

// read takes no more than a value can have, whatever somebody has put there.
func (r *redisStore) read(ctx context.Context, name string) ([]byte, error) {
	ctx, cancel := context.WithTimeout(ctx, r.o.Timeout)
	defer cancel()
	sealed, err := r.client.GetRange(ctx, name, 0, maxSealed).Bytes()
	switch {
	case redis.HasErrorPrefix(err, "WRONGTYPE"):
		return nil, errDamaged
	case err != nil || len(sealed) == 0:
		return nil, err
	default:
		return sealed, nil
	}
}

func (r *redisStore) put(ctx context.Context, k key, sealed []byte, h *head) error {
	return r.write(ctx, r.name(k), sealed, h.ttl-h.age(time.Now()))
}

func (r *redisStore) write(ctx context.Context, name string, value []byte, life time.Duration) error {
	ctx, cancel := context.WithTimeout(ctx, r.o.Timeout)
	defer cancel()
	return r.client.Set(ctx, name, value, max(life, time.Millisecond)).Err()
}

func (r *redisStore) probe(ctx context.Context) (read, write error) {
	connecting, cancel := context.WithTimeout(ctx, max(redisDial, r.o.Timeout))
	defer cancel()
	if err := r.client.Ping(connecting).Err(); err != nil {
		return err, err
	}
	name := r.o.Prefix + ":probe"
	write = r.write(ctx, name, []byte("1"), time.Minute)
	_, read = r.read(ctx, name)
	return read, write
}

func (r *redisStore) describe() (name, advice string) {
	return "Redis at " + r.o.Addr, "see that it runs, has room and takes writes, and check cache.redis in this node's configuration"
}

func (r *redisStore) close() { _ = r.client.Close() } // nothing is owed to it
