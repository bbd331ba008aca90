package dev

import (
	"context"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"time"

	"github.com/mcpraft/mcpraft/cmd/mcpraft/internal/cli"
	"github.com/mcpraft/mcpraft/cmd/mcpraft/internal/manifest"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/wait"
	"github.com/mcpraft/mcpraft/server/admin"
	"github.com/mcpraft/mcpraft/server/adminapi"
)

// statePath returns the absolute path of the file or directory that --file names. It rejects a
// pipe or a device, because every node reads the path repeatedly. It does not resolve symbolic
// links, so that the nodes notice when a link is replaced.
func statePath(name string) (string, error) {
	const hint = "specify a YAML file, or a directory of YAML files"
	path, err := filepath.Abs(name)
	if err != nil {
		return "", err
	}
	info, err := os.Stat(path)
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return "", fault.New(fault.Invalid, "invalid --file %s: no such file or directory", name).WithHint(hint)
	case err != nil:
		return "", fault.New(fault.Invalid, "invalid --file: %w", err)
	case !info.IsDir() && !info.Mode().IsRegular():
		return "", fault.New(fault.Invalid, "invalid --file %s: must be a regular file or a directory", name).WithHint(hint)
	}
	return path, nil
}

// checkDocuments reports the errors in the documents at path, if any, before a node starts.
func checkDocuments(a *cli.App, path string) error {
	if path == "" {
		return nil
	}
	documents, err := manifest.Directory(path, manifest.Secrets{Getenv: a.Getenv})()
	if err != nil {
		return err
	}
	return admin.CheckDocuments(documents)
}

// awaitDocuments applies the documents of --file, so that they are in effect when the banner appears
// and their errors end the command. It retries while nodes are starting, or if the leader applies
// them at the same time.
func (r *devRun) awaitDocuments(ctx context.Context, client *adminapi.Client) error {
	for begun := time.Now(); r.stateDir != "" && ctx.Err() == nil; {
		allReady(ctx, client)
		plan, _, err := client.Apply(ctx, &adminapi.ApplyRequest{Resume: true, Adopt: true})
		if e := fault.As(err); err != nil && (e.Kind.Retryable() || e.Details[adminapi.DetailConcurrent] != "") && time.Since(begun) < cli.DevStartTimeout {
			_ = wait.Sleep(ctx, 100*time.Millisecond)
			continue
		}
		for _, warning := range plan.Warnings {
			r.app.Note("warning: %s", warning)
		}
		return err
	}
	return nil
}
