package cluster

import (
	"bytes"
	"io"
	"net/http"
	"slices"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/mcpraft/mcpraft/test/internal/clustertest"
	"github.com/mcpraft/mcpraft/test/internal/fakes"
)

func TestBalancerGoesRound(t *testing.T) {
	clustertest.Run(t, func(t *testing.T) {
		var asked [3]atomic.Int32
		var nodes []string
		for i := range asked {
			s := clustertest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
				asked[i].Add(1)
				body, _ := io.ReadAll(r.Body)
				if r.Header.Get("Authorization") != "Bearer secret" || r.Host != "gw.example" || string(body) != "x" {
					http.Error(w, "not as sent", http.StatusBadRequest)
				}
			}))
			defer s.Close()
			nodes = append(nodes, s.Listener.Addr().String())
		}
		dead := clustertest.FreeAddrs(t, 1)[0]
		b := fakes.StartBalancer(t, "secret", slices.Insert(nodes, 1, dead)...)
		for range 8 {
			r, err := http.NewRequestWithContext(t.Context(), http.MethodPost, b.URL, bytes.NewReader([]byte("x")))
			if err != nil {
				t.Fatal(err)
			}
			r.Host = "gw.example"
			answer, err := http.DefaultClient.Do(r)
			if err != nil {
				t.Fatal(err)
			}
			answer.Body.Close()
			if answer.StatusCode != http.StatusOK {
				t.Errorf("status %d", answer.StatusCode)
			}
		}
		for i := range asked {
			if asked[i].Load() < 2 {
				t.Errorf("node %d was asked %d times of 8", i, asked[i].Load())
			}
		}
	})
}

// TestBalancerPassesOverADeadNode: no request is refused while one node lives, however
// many come at once. Clients give up a session when the stream that it listens to is.
func TestBalancerPassesOverADeadNode(t *testing.T) {
	clustertest.Run(t, func(t *testing.T) {
		alive := clustertest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {}))
		t.Cleanup(alive.Close)
		b := fakes.StartBalancer(t, "", alive.Listener.Addr().String(), clustertest.FreeAddrs(t, 1)[0])
		var all sync.WaitGroup
		for range 16 {
			all.Go(func() {
				for range 16 {
					answer, err := http.Get(b.URL)
					if err != nil {
						t.Error(err)
						return
					}
					answer.Body.Close()
					if answer.StatusCode != http.StatusOK {
						t.Errorf("status %d", answer.StatusCode)
					}
				}
			})
		}
		all.Wait()
	})
}
