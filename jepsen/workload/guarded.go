package workload

import (
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"net/http"
	"strings"
	"sync"
	"time"

	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/jepsen/cluster"
	"github.com/mcpraft/mcpraft/jepsen/history"
	"github.com/mcpraft/mcpraft/server/adminapi"
)

// guardedAlias is what the server is called that wants an access token.
const guardedAlias = "guarded"

// A gate gives access tokens by the client credentials grant, writes each down, and
// lets those calls through to the upstream that carry a good one.
type gate struct {
	*Upstream
	mu   sync.Mutex
	ends map[string]time.Time // by token; the harness lives as long as its run
}

// grant is the token endpoint.
func (g *gate) grant(w http.ResponseWriter, _ *http.Request) {
	token := rand.Text()
	g.mu.Lock()
	g.ends[token] = time.Now().Add(history.AccessLife)
	g.mu.Unlock()
	now := g.clock.Now()
	g.out.Add(&history.Operation{Client: "upstream", Workload: Guarded, Do: history.Granted, Key: token, Call: now, Return: now, Ended: now, End: history.OK})
	w.Header().Set("Content-Type", "application/json")
	_ = json.NewEncoder(w).Encode(map[string]any{"access_token": token, "token_type": "Bearer", "expires_in": int(history.AccessLife.Seconds())})
}

func (g *gate) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	g.mu.Lock()
	ends := g.ends[strings.TrimPrefix(r.Header.Get("Authorization"), "Bearer ")]
	g.mu.Unlock()
	if time.Now().After(ends) {
		http.Error(w, history.BadAccessToken, http.StatusUnauthorized)
		return
	}
	g.Upstream.ServeHTTP(w, r)
}

// RegisterGuarded tells the cluster of the server behind the gate, and of the
// credential with which its nodes get in.
func (u *Upstream) RegisterGuarded(ctx context.Context, l *cluster.Cluster) error {
	r := &adminapi.PutCredentialRequest{Name: guardedAlias}
	r.Kind, r.TokenURL, r.ClientID, r.Secret = "oauth", u.url+"/token", "jepsen", rand.Text()
	spec := adminapi.UpstreamSpec{Transport: "http", URL: u.url + "/" + guardedAlias, Credential: guardedAlias}
	return errors.Join(putCredential(ctx, l, r), register(ctx, l, guardedAlias, spec))
}

// putCredential creates a credential through the first node that accepts it.
func putCredential(ctx context.Context, l *cluster.Cluster, r *adminapi.PutCredentialRequest) (err error) {
	for _, n := range l.Nodes() {
		if _, _, err = n.Client().PutCredential(ctx, r); err == nil || fault.Of(err) == fault.Conflict {
			return nil
		}
	}
	return err
}
