package dev

import (
	"context"
	"encoding/json"
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"time"

	"github.com/mcpraft/mcpraft/cmd/mcpraft/internal/cli"
	"github.com/mcpraft/mcpraft/cmd/mcpraft/internal/mcpconn"
	"github.com/mcpraft/mcpraft/internal/fault"
)

const (
	privateDevStartTimeout = 60 * time.Second // timeout for a privateDev to become ready
	privateDevStopTimeout  = 30 * time.Second // timeout for it to exit
	privateDevPollInterval = 50 * time.Millisecond
)

// A privateDev is a private dev cluster started by another command. Its ready file, contexts and
// data are temporary, and the user's current context is not changed.
type privateDev struct {
	dir   string
	ready devReady // as first read
	child *exec.Cmd
	ended chan error // result of child.Wait
}

// startPrivateDev runs mcpraft dev with args and waits until it is ready.
func startPrivateDev(ctx context.Context, a *cli.App, args ...string) (_ *privateDev, err error) {
	dir, err := os.MkdirTemp("", cli.DevTempPrefix)
	if err != nil {
		return nil, err
	}
	d := &privateDev{dir: dir, ended: make(chan error, 1)}
	defer func() {
		if err != nil {
			err = errors.Join(err, d.stop())
		}
	}()
	self, err := os.Executable()
	if err != nil {
		return nil, err
	}
	log := &cli.TailBuffer{Limit: mcpconn.MaxStderr}
	child := exec.Command(self, append([]string{"dev", "--ephemeral", "--ready-file", d.readyFile()}, args...)...)
	child.Env = append(a.Environ(), "XDG_CONFIG_HOME="+dir, "XDG_STATE_HOME="+dir)
	child.Stderr = log
	child.SysProcAttr = childAttributes()
	if err := child.Start(); err != nil {
		return nil, err
	}
	d.child = child
	go func() { d.ended <- child.Wait() }() // stop waits for this
	if err = d.await(ctx); err == nil {
		return d, nil
	}
	_ = d.end() // so that the log is complete
	if line := strings.TrimSpace(log.String()); line != "" && fault.Of(err) == fault.Unavailable {
		err = fault.New(fault.Unavailable, "the cluster did not start: %s", line)
	}
	return nil, err
}

func (d *privateDev) readyFile() string { return filepath.Join(d.dir, "ready.json") }

// commandFile returns the path of the file of allowed stdio commands, from the context that the
// cluster saved.
func (d *privateDev) commandFile() (string, error) {
	a := &cli.App{Getenv: func(name string) string { return map[string]string{"XDG_CONFIG_HOME": d.dir}[name] }}
	saved, err := a.LoadContexts()
	if err != nil {
		return "", err
	}
	return saved.Saved[cli.DevContext].CommandFile, nil
}

// readReady rereads the ready file. Process IDs change when nodes restart.
func (d *privateDev) readReady() (ready devReady, err error) {
	text, err := os.ReadFile(d.readyFile())
	if err != nil {
		return ready, err
	}
	return ready, json.Unmarshal(text, &ready)
}

func (d *privateDev) await(ctx context.Context) (err error) {
	ctx, cancel := context.WithTimeout(ctx, privateDevStartTimeout)
	defer cancel()
	tick := time.NewTicker(privateDevPollInterval)
	defer tick.Stop()
	for {
		if d.ready, err = d.readReady(); err == nil {
			return nil
		}
		select {
		case <-tick.C:
		case err := <-d.ended:
			d.ended <- err // put it back for d.end
			return fault.New(fault.Unavailable, "the cluster did not start")
		case <-ctx.Done():
			return fault.New(fault.Timeout, "the cluster was not ready within %v", privateDevStartTimeout)
		}
	}
}

// stop terminates the cluster, waits for it and removes its files.
func (d *privateDev) stop() error { return errors.Join(d.end(), os.RemoveAll(d.dir)) }

func (d *privateDev) end() error {
	if d.child == nil {
		return nil
	}
	_ = cli.Terminate(d.child.Process)
	select {
	case <-d.ended: //nolint:errcheck // how it ended does not matter any more
	case <-time.After(privateDevStopTimeout):
		_ = d.child.Process.Kill()
		<-d.ended //nolint:errcheck // likewise
	}
	d.child = nil
	return nil
}
