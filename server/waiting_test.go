package server

import (
	"bytes"
	"context"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/storage/atrest"
	"github.com/mcpraft/mcpraft/internal/storage/seal"
	"github.com/mcpraft/mcpraft/server/adminapi"
)

// lateKMS answers once it is back.
type lateKMS struct{ back atomic.Bool }

func (k *lateKMS) Wrap(_ context.Context, data []byte) ([]byte, error) {
	if !k.back.Load() {
		return nil, fault.New(fault.Unavailable, "it is sealed").WithHint("unseal it")
	}
	data = bytes.Clone(data)
	slices.Reverse(data)
	return data, nil
}

func (k *lateKMS) Unwrap(ctx context.Context, data []byte) ([]byte, error) { return k.Wrap(ctx, data) }

func TestAStartThatWaitsForARootKeySaysSoOnTheAdminPort(t *testing.T) {
	t.Parallel()
	c, kms := testConfig(t, t.TempDir()), new(lateKMS)
	c.Node.Encryption = atrest.Settings{Mode: atrest.Encrypt, Roots: seal.Ring{}.WithRoot(seal.NewRoot("vault:transit/mcpraft", kms))}
	var told []error
	c.Waiting = func(why error) { told = append(told, why) }
	const reason = "is waiting for a root key: root key vault:transit/mcpraft: it is sealed"
	client := (&instance{admin: c.Admin.Addr().String()}).client(t, false)
	var asking sync.WaitGroup
	asking.Go(func() {
		defer kms.back.Store(true)
		if h, err := client.Health(t.Context(), adminapi.Startupz); err != nil || h.Status != "failing" || !strings.Contains(h.Checks[0].Detail, reason) {
			t.Errorf("startupz = %+v, %v", h, err)
		}
		if h, err := client.Health(t.Context(), adminapi.Livez); err != nil || h.Status != "ok" {
			t.Errorf("livez = %+v, %v", h, err)
		}
		if _, _, err := client.Status(t.Context(), &adminapi.StatusRequest{}); err == nil || !strings.Contains(err.Error(), reason) || fault.As(err).Hint != "unseal it" {
			t.Errorf("status = %v", err)
		}
	})
	start(t, c)
	asking.Wait()
	if h, err := client.Health(t.Context(), adminapi.Startupz); err != nil || h.Status != "ok" {
		t.Errorf("with the key back, startupz = %+v, %v", h, err)
	}
	if len(told) < 2 || told[0] == nil || told[len(told)-1] != nil {
		t.Errorf("Waiting was told %v, want the reason and then nil", told)
	}
}
