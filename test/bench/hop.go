package main

import (
	"context"
	"fmt"
	"os/exec"
	"slices"
	"strings"
	"time"
)

// benchCallHop: tools/call of a stdio server through the node that does not run it,
// against the node that does, and nginx before the native upstream.
func benchCallHop(ctx context.Context, o options) error {
	over := path{"ours-hop", nodes, func(ctx context.Context, o options, up string) (*way, error) { return startHop(ctx, o, up, false) }}
	owner := path{"ours-owner", nodes, func(ctx context.Context, o options, up string) (*way, error) { return startHop(ctx, o, up, true) }}
	return compareFront(ctx, o, "tools-call-hop", 32, false, over, owner, nginxOne)
}

// startHop starts nodes with a stdio server that one of them runs, and gives the
// way through that one or through another.
func startHop(ctx context.Context, o options, upstream string, owner bool) (*way, error) {
	w, err := startFront(ctx, o, upstream, nodes)
	if err != nil {
		return nil, err
	}
	if err := w.toChild(ctx, o, owner); err != nil {
		w.close()
		return nil, err
	}
	return w, nil
}

func (w *way) toChild(ctx context.Context, o options, owner bool) error {
	if err := waitFor(ctx, 30*time.Second, func() error {
		out, err := exec.CommandContext(ctx, o.binary, "--addr", strings.Join(w.admins, ","), "--token", benchAdmin,
			"upstreams", "add", "child", "--command", "child", "--isolation", "shared").CombinedOutput()
		if err != nil && !strings.Contains(string(out), "exists") {
			return fmt.Errorf("%w\n%s", err, out)
		}
		return nil
	}); err != nil {
		return err
	}
	admin, err := w.administrator()
	if err != nil {
		return err
	}
	defer admin.Close()
	node, err := ownerOf(ctx, admin, "child", false)
	if err != nil {
		return err
	}
	i := slices.Index([]string{"n1", "n2", "n3"}, node)
	if !owner {
		i = (i + 1) % nodes
	}
	w.url, w.addrs = "/servers/child/mcp", w.addrs[i:i+1]
	return nil
}
