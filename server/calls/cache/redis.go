package cache

import (
	"cmp"
	"context"
	"crypto/tls"
	"encoding/hex"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/redis/go-redis/v9/logging"
	"github.com/redis/go-redis/v9/maintnotifications"

	"github.com/mcpraft/mcpraft/internal/net/netdial"
	"github.com/mcpraft/mcpraft/internal/supervise"
	"github.com/mcpraft/mcpraft/server/calls/defaults"
)

const (
	redisConnections = 64          // also the limit of commands in flight, including abandoned commands
	redisCommandTime = time.Second // for a command and the setup of its connection, unless the timeout is longer
)

// errRedisCluster is the result of all commands after Redis has redirected one command.
var errRedisCluster = errors.New("the server is a member of a Redis Cluster, which is not supported")

// RedisOptions configures the Redis level.
type RedisOptions struct {
	Addr     string                 // host:port; "" disables the level
	TLS      *tls.Config            // nil disables TLS
	User     string                 // "" means the default user
	Password func() (string, error) // called for each connection; nil means no password
	Prefix   string                 // prefix of all Redis keys
	Timeout  time.Duration          // how long a caller waits for a command; 0 means defaults.RedisTimeout
}

// silenceRedisLog stops the library from logging to standard error. The alarm reports problems
// instead.
var silenceRedisLog = sync.OnceFunc(logging.Disable)

// redisStore is the Redis store. It names each value by a MAC of its key, so that someone who can
// read Redis cannot confirm guesses about requests.
type redisStore struct {
	o      RedisOptions
	keys   Keys
	client *redis.Client

	commandTime time.Duration // after which a command fails and loses its connection
	slots       chan struct{} // holds one value for each command in flight
	redirect    atomic.Pointer[redirect]
}

// A redirect records that a member of a Redis Cluster does not serve a name.
type redirect struct {
	name string
	err  error
}

func newRedis(o RedisOptions, keys Keys) *redisStore {
	silenceRedisLog()
	o.Timeout = cmp.Or(o.Timeout, defaults.RedisTimeout)
	slowest := max(redisCommandTime, o.Timeout)
	options := &redis.Options{
		Addr: o.Addr, Dialer: netdial.Dialer{Timeout: slowest, TLS: o.TLS}.DialContext, Protocol: 2, PoolSize: redisConnections, DisableIdentity: true,
		MaintNotificationsConfig: &maintnotifications.Config{Mode: maintnotifications.ModeDisabled},

		// By default the library ignores deadlines and retries commands, so a hung Redis would
		// delay each caller by seconds.
		ContextTimeoutEnabled: true, MaxRetries: -1, DialerRetries: 1,
		DialTimeout: slowest, ReadTimeout: slowest, WriteTimeout: slowest,
	}
	if o.Password != nil {
		options.CredentialsProviderContext = func(context.Context) (user, password string, err error) {
			password, err = o.Password()
			return o.User, password, err
		}
	}
	return &redisStore{o: o, keys: keys, client: redis.NewClient(options), commandTime: slowest, slots: make(chan struct{}, redisConnections)}
}

// do runs command and waits for its result for at most timeout. The command then continues for the
// rest of commandTime. Otherwise the library would close a connection whose handshake takes longer
// than timeout, and under load no connection would ever become usable.
func (r *redisStore) do(ctx context.Context, timeout time.Duration, command func(context.Context) ([]byte, error)) ([]byte, error) {
	expired := time.NewTimer(timeout)
	defer expired.Stop()
	select {
	case r.slots <- struct{}{}:
	case <-expired.C:
		return nil, fmt.Errorf("all %d connections were busy for %v", redisConnections, timeout)
	case <-ctx.Done():
		return nil, ctx.Err()
	}
	var value []byte
	done := make(chan error, 1)
	go func() { // close waits for it by taking its slot
		defer func() { <-r.slots }()
		running, cancel := context.WithTimeout(context.WithoutCancel(ctx), r.commandTime)
		defer cancel()
		done <- supervise.Contain(func() (err error) { value, err = command(running); return err })
	}()
	select {
	case err := <-done:
		return value, err
	case <-expired.C:
		return nil, fmt.Errorf("no response within %v", timeout)
	case <-ctx.Done():
		return nil, ctx.Err()
	}
}

// doOn is do for a command on one name. After a redirect it fails for all names: a cluster member
// serves some names, and those successes would keep the breaker closed and hide the lost writes.
func (r *redisStore) doOn(ctx context.Context, name string, command func(context.Context) ([]byte, error)) ([]byte, error) {
	if known := r.redirect.Load(); known != nil {
		return nil, known.err
	}
	return r.do(ctx, r.o.Timeout, func(ctx context.Context) ([]byte, error) {
		value, err := command(ctx)
		if err = clusterError(err); errors.Is(err, errRedisCluster) {
			r.redirect.Store(&redirect{name, err})
		}
		return value, err
	})
}

// clusterError wraps errRedisCluster if only a Redis Cluster responds with err. Otherwise it returns err.
func clusterError(err error) error {
	for _, code := range []string{"MOVED", "ASK", "CROSSSLOT"} {
		if redis.HasErrorPrefix(err, code+" ") {
			return fmt.Errorf("%w: it responded with %s", errRedisCluster, code)
		}
	}
	return err
}

func (r *redisStore) name(k key) string {
	return r.o.Prefix + ":" + hex.EncodeToString(r.keys.MAC(purpose, k[:]))
}

func (r *redisStore) get(ctx context.Context, k key) ([]byte, error) { return r.read(ctx, r.name(k)) }

// read returns the named value. It limits the size to about maxSealed, whatever is stored there.
func (r *redisStore) read(ctx context.Context, name string) ([]byte, error) {
	sealed, err := r.doOn(ctx, name, func(ctx context.Context) ([]byte, error) {
		return r.client.GetRange(ctx, name, 0, maxSealed).Bytes()
	})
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
	_, err := r.doOn(ctx, name, func(ctx context.Context) ([]byte, error) {
		return nil, r.client.Set(ctx, name, value, max(life, time.Millisecond)).Err()
	})
	return err
}

func (r *redisStore) probe(ctx context.Context) (read, write error) {
	if _, err := r.do(ctx, r.commandTime, r.ping); err != nil {
		return err, err
	}
	name := r.o.Prefix + ":probe"
	write = r.write(ctx, name, []byte("1"), time.Minute)
	_, read = r.read(ctx, name)
	return read, write
}

// ping checks the connection. After a redirect it instead checks whether Redis serves that name now.
func (r *redisStore) ping(ctx context.Context) ([]byte, error) {
	known := r.redirect.Load()
	if known == nil {
		return nil, r.client.Ping(ctx).Err()
	}
	err := clusterError(r.client.GetRange(ctx, known.name, 0, 0).Err())
	if !errors.Is(err, errRedisCluster) {
		r.redirect.CompareAndSwap(known, nil) // the next redirect sets it again
	}
	return nil, err
}

func (r *redisStore) describe() (name, advice string) {
	advice = "check that Redis is running, has free memory and accepts writes, and check cache.redis in this node's configuration"
	if r.redirect.Load() != nil {
		advice = "set cache.redis.addr to a Redis server that runs without cluster mode"
	}
	return "Redis at " + r.o.Addr, advice
}

// close closes the connections and waits for the commands in flight.
func (r *redisStore) close() {
	_ = r.client.Close() // nothing needs to be flushed
	for range redisConnections {
		r.slots <- struct{}{}
	}
	for range redisConnections {
		<-r.slots // later commands fail immediately
	}
}
