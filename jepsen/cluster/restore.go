package cluster

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
)

// Restore makes, from the archive alone, the state that the cluster had at an index,
// in a folder that it deletes, and returns its digest.
func (l *Cluster) Restore(ctx context.Context, index uint64) (digest string, err error) {
	n := l.nodes[0]
	into := filepath.Join(l.c.Dir, "restored")
	cmd := exec.CommandContext(ctx, l.c.Binary, "pitr", "restore", "--config", filepath.Join(n.dir, "node.yaml"),
		"--to-index", strconv.FormatUint(index, 10), "--keep-revocations=false", "--into", into, "--yes", "-o", "json")
	cmd.Env = []string{"HOME=" + n.dir, "TMPDIR=" + n.dir, "PATH=" + os.Getenv("PATH")}
	var out, errs bytes.Buffer
	cmd.Stdout, cmd.Stderr = &out, &errs
	if err := cmd.Run(); err != nil {
		return "", fmt.Errorf("%w: %s", err, bytes.TrimSpace(errs.Bytes()))
	}
	var told struct {
		Digest string `json:"digest"`
	}
	if err := json.Unmarshal(out.Bytes(), &told); err != nil {
		return "", fmt.Errorf("pitr restore: %w", err)
	}
	return told.Digest, os.RemoveAll(into)
}
