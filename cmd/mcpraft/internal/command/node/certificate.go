package node

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"log/slog"
	"os"
	"sync"
	"time"

	"github.com/mcpraft/mcpraft/cmd/mcpraft/config"
	"github.com/mcpraft/mcpraft/internal/text/savedfile"
	"github.com/mcpraft/mcpraft/server"
	"github.com/mcpraft/mcpraft/server/operations/certexpiry"
)

// certificateInterval is how often a handshake checks the files for changes.
const certificateInterval = time.Second

// A certificateReloader serves a certificate and key from two files and reloads them when they
// change. If the pair does not match, as between the two writes of a renewal, it keeps serving the
// old pair. It is safe for concurrent use.
type certificateReloader struct {
	certFile, keyFile string
	log               *slog.Logger

	mu        sync.Mutex
	current   *tls.Certificate
	modTimes  [2]time.Time // modification times of the files of current
	lastError string       // last reload error that was logged
	checkedAt time.Time
}

func newCertificateReloader(certFile, keyFile string, log *slog.Logger) (*certificateReloader, error) {
	k := &certificateReloader{certFile: certFile, keyFile: keyFile, log: log, checkedAt: time.Now()}
	var err error
	if k.modTimes, err = k.times(); err != nil {
		return nil, err
	}
	pair, err := savedfile.KeyPair(certFile, keyFile)
	if err != nil {
		return nil, err
	}
	k.current = &pair
	return k, nil
}

// get implements tls.Config.GetCertificate.
func (k *certificateReloader) get(*tls.ClientHelloInfo) (*tls.Certificate, error) {
	k.mu.Lock()
	defer k.mu.Unlock()
	if time.Since(k.checkedAt) >= certificateInterval {
		k.checkedAt = time.Now()
		k.refresh()
	}
	return k.current, nil
}

// refresh reloads the files if they changed. A failed load is retried at every check, because
// fixing a file's permissions does not change its modification time.
func (k *certificateReloader) refresh() {
	written, err := k.times()
	if err == nil && written == k.modTimes {
		k.lastError = ""
		return
	}
	var pair tls.Certificate
	if err == nil {
		pair, err = savedfile.KeyPair(k.certFile, k.keyFile)
	}
	if err == nil {
		k.current, k.modTimes, k.lastError = &pair, written, ""
		k.logLoaded()
		return
	}
	if err.Error() != k.lastError {
		k.lastError = err.Error()
		k.log.Warn("certificate not renewed, the old one stays in use", "file", k.certFile, "err", err)
	}
}

// logLoaded reports a renewal only if the whole chain is valid.
func (k *certificateReloader) logLoaded() {
	load := func() (_, _ []*x509.Certificate, _ error) { return certexpiry.Chain(k.current.Certificate), nil, nil }
	for _, c := range certexpiry.Inspect(certexpiry.Source{Setting: k.certFile, Load: load}) {
		if now := time.Now(); !c.Valid(now) {
			k.log.Error("loaded a certificate that clients will reject; replace the file", "file", k.certFile, "reason", c.Describe(now))
			return
		}
	}
	k.log.Info("certificate renewed", "file", k.certFile, "expires", k.current.Leaf.NotAfter)
}

func (k *certificateReloader) times() (written [2]time.Time, err error) {
	cert, errCert := os.Stat(k.certFile)
	key, errKey := os.Stat(k.keyFile)
	if err := errors.Join(errCert, errKey); err != nil {
		return written, err
	}
	return [2]time.Time{cert.ModTime(), key.ModTime()}, nil
}

// certificatesInUse returns the certificate settings of a node. A listener's source loads the chain that
// the listener serves, which differs from the file after a failed reload.
func certificatesInUse(loaded *config.Loaded, c *server.Config) []certexpiry.Source {
	listeners := map[string]*tls.Config{"listen.admin.tls": c.AdminTLS, "listen.mcp.tls": c.MCPTLS, "listen.tcp.tls": c.TCPTLS}
	sources, peer := loaded.Certificates(), c.Node.Credentials
	for i, s := range sources {
		if s.Setting == "listen.peer.tls" {
			sources[i].Load = func() (chain, cas []*x509.Certificate, _ error) {
				chain, cas = peer.Certificates()
				return chain, cas, nil
			}
		} else if listener := listeners[s.Setting]; listener != nil {
			sources[i].Load = func() (_, cas []*x509.Certificate, _ error) {
				_, cas, _ = s.Load()
				pair, _ := listener.GetCertificate(nil) // see certificateReloader.get
				return certexpiry.Chain(pair.Certificate), cas, nil
			}
		}
	}
	return sources
}
