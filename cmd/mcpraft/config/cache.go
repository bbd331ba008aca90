package config

import (
	"crypto/tls"
	"net"
	"strconv"

	"github.com/mcpraft/mcpraft/internal/text/savedfile"
	"github.com/mcpraft/mcpraft/server/calls/defaults"
)

// Cache configures this node's response cache.
type Cache struct {
	Memory  Size  `yaml:"memory" min:"0B" max:"1TiB" help:"Size of the memory cache. 0B: disabled."`
	MaxSize int   `yaml:"max_size" min:"1" max:"100000000" help:"Maximum number of results in memory."`
	Disk    Size  `yaml:"disk" min:"0B" max:"1TiB" help:"Size of the disk cache, for results that do not fit in memory. Stored under cache in the data directory and emptied at each start. 0B: disabled."`
	Redis   Redis `yaml:"redis" help:"Redis server that nodes use to share results. Results are encrypted. If Redis fails, calls continue without it."`
}

// Redis configures the shared Redis cache level.
type Redis struct {
	Addr         string   `yaml:"addr" help:"host:port. Empty: disabled."`
	TLS          bool     `yaml:"tls" help:"Connect over TLS."`
	CAFile       string   `yaml:"ca_file" path:"public" read:"start" help:"PEM file with CA certificates to trust instead of the system CAs."`
	CertFile     string   `yaml:"cert_file" path:"public" read:"use" help:"PEM file with the client certificate of this node. Reloaded for each connection. Empty: none."`
	KeyFile      string   `yaml:"key_file" path:"secret" read:"use" help:"PEM file with the private key of the client certificate. Must not be readable by other users."`
	User         string   `yaml:"user" help:"Redis user. Empty: the default user."`
	PasswordFile string   `yaml:"password_file" path:"secret" read:"use" help:"File with the password. Reloaded for each connection. Must not be readable by other users."`
	Prefix       string   `yaml:"prefix" help:"Prefix of all Redis keys, followed by a colon. Must be the same on all nodes."`
	Timeout      Duration `yaml:"timeout" min:"1ms" max:"10s" help:"How long a call waits for Redis before it continues without it."`
}

func defaultCache() Cache {
	return Cache{
		Memory: defaults.CacheMemory, MaxSize: defaults.CacheMaxSize,
		Redis: Redis{Prefix: defaults.RedisPrefix, Timeout: Duration(defaults.RedisTimeout)},
	}
}

func (l *loader) checkCache() {
	r := &l.config.Cache.Redis
	if host, port, err := net.SplitHostPort(r.Addr); r.Addr != "" && (err != nil || host == "" || !isPort(port)) {
		l.addProblem("cache.redis.addr", "use an address such as redis.example:6379; TLS, user and password have separate settings", "must be host:port") // omit the value: a URL may contain a password
	}
	for _, f := range [][2]string{{"ca_file", r.CAFile}, {"cert_file", r.CertFile}, {"key_file", r.KeyFile}} {
		if at, file := "cache.redis."+f[0], f[1]; file != "" {
			l.checkPath(at, file)
			if !r.TLS {
				l.addProblem(at, "set cache.redis.tls to true", "cannot be used without TLS")
			}
		}
	}
	switch {
	case r.CertFile != "" && r.KeyFile == "":
		l.missing("cache.redis.key_file", "cache.redis.cert_file", "", "a client certificate needs its private key")
	case r.CertFile == "" && r.KeyFile != "":
		l.missing("cache.redis.cert_file", "cache.redis.key_file", "", "a private key needs its client certificate")
	}
	if r.PasswordFile != "" {
		l.checkPath("cache.redis.password_file", r.PasswordFile)
	} else if r.User != "" {
		l.addProblem("cache.redis.user", "set cache.redis.password_file to the file with the user's password", "%q has no password", r.User)
	}
}

func isPort(text string) bool {
	port, err := strconv.ParseUint(text, 10, 16)
	return err == nil && port > 0
}

// cache checks the files that Redis needs.
func (c *fileChecker) cache() {
	r := &c.Config.Cache.Redis
	if r.PasswordFile != "" {
		if err := checkPrivate(r.PasswordFile); err != nil {
			c.addProblem("cache.redis.password_file", err)
		} else if _, err := r.ReadPassword(); err != nil {
			c.addProblem("cache.redis.password_file", fileFault(err))
		}
	}
	if _, err := clientTLS("", r.CAFile, "", ""); err != nil {
		c.addProblem("cache.redis.ca_file", err)
	}
	if r.KeyFile != "" {
		if err := checkPrivate(r.KeyFile); err != nil {
			c.addProblem("cache.redis.key_file", err)
		} else if _, err := clientTLS("", "", r.CertFile, r.KeyFile); err != nil {
			c.addProblem("cache.redis.cert_file", err)
		}
	}
}

// ReadPassword returns the content of the password file.
func (r *Redis) ReadPassword() (string, error) {
	return savedfile.Value(r.PasswordFile, maxSecretBytes)
}

// ClientTLS returns the TLS settings of a connection to Redis, or nil for a connection without TLS.
func (r *Redis) ClientTLS() (*tls.Config, error) {
	if !r.TLS {
		return nil, nil
	}
	host, _, _ := net.SplitHostPort(r.Addr) // Load has validated the address
	return clientTLS(host, r.CAFile, r.CertFile, r.KeyFile)
}
