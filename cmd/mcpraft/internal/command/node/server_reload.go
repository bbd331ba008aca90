package node

import (
	"context"
	"errors"
	"io/fs"
	"log/slog"
	"os"
	"os/signal"
	"slices"
	"sync"
	"syscall"

	"github.com/mcpraft/mcpraft/cmd/mcpraft/config"
	"github.com/mcpraft/mcpraft/internal/wait"
	"github.com/mcpraft/mcpraft/server"
	"github.com/mcpraft/mcpraft/server/operations/configdiff"
	"github.com/mcpraft/mcpraft/server/upstreams/process"
)

// A liveConfig is the configuration with which a node is running. It implements server.ConfigSource.
type liveConfig struct {
	load  func() (*config.Loaded, error)
	level *slog.LevelVar
	log   *slog.Logger

	secrets map[string]string // see config.Loaded.StartupSecrets

	mu            sync.Mutex
	commands      *commandSet // holds the configuration in effect
	text          string
	restartNeeded []string
	invalid       bool
}

func (l *liveConfig) currentCommands() map[string]process.Command {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.commands.current()
}

func (l *liveConfig) Text() string {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.text
}

func (l *liveConfig) Report() configdiff.Report {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.commands.current()
	r := l.commands.loaded.Report(l.commands.fromFile)
	r.RestartNeeded, r.Invalid = l.restartNeeded, l.invalid
	return r
}

func (l *liveConfig) Reload() (r server.Reloaded, err error) {
	next, err := l.read()
	l.mu.Lock()
	defer l.mu.Unlock()
	defer func() { l.invalid = err != nil }()
	if err != nil {
		return r, err
	}
	var now *config.Loaded
	if now, r.Changed, r.RestartNeeded, err = l.commands.loaded.Reload(next, l.commands.fromFile); err != nil {
		return r, err
	}
	for key, fingerprint := range now.StartupSecrets() {
		if old, ok := l.secrets[key]; ok && old != fingerprint {
			r.RestartNeeded = append(r.RestartNeeded, key)
		}
	}
	slices.Sort(r.RestartNeeded)
	r.Ignored = slices.DeleteFunc(slices.Clone(r.RestartNeeded), func(key string) bool { return !config.IsSeed(key) })
	r.RestartNeeded = slices.DeleteFunc(slices.Compact(r.RestartNeeded), config.IsSeed)
	c := &now.Config
	if r.Backup, err = backupRules(&c.Backup); err != nil {
		return r, err
	}
	r.Backup.History = c.ArchiveOptions().Retention
	r.AllowPrivate, r.Origins, r.Proxies = c.Upstreams.AllowPrivate, c.BrowserOrigins(), c.MCP.Proxies()

	l.level.Set(logLevel(c))
	l.commands.loaded, l.text, l.restartNeeded = now, settingsText(now), r.RestartNeeded
	l.commands.load(l.commands.fromFile)
	logWarnings(l.log, now)
	return r, nil
}

// read loads the configuration, and checks the files that it names.
func (l *liveConfig) read() (*config.Loaded, error) {
	next, err := l.load()
	if err != nil {
		return nil, err
	}
	if _, err := config.ReadCommands(next.Config.Upstreams.CommandFile); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, err
	}
	if err := next.CheckFIPSMode(); err != nil {
		return nil, err
	}
	return next, next.CheckFilesAtStart()
}

// watchHangups turns SIGHUP into a request to reload. If the signal comes from a closing terminal, it
// cancels the returned context instead, except under nohup. The caller must call stop.
func watchHangups(ctx context.Context) (_ context.Context, reloads <-chan struct{}, stop func()) {
	needsTerminal := hasTerminal() && !signal.Ignored(syscall.SIGHUP)
	hangups, requests := make(chan os.Signal, 1), make(chan struct{}, 1)
	signal.Ignore(syscall.SIGHUP) // removes the handler that stops other commands
	signal.Notify(hangups, syscall.SIGHUP)
	ctx, cancel := context.WithCancel(ctx)
	var wg sync.WaitGroup
	wg.Go(func() {
		for wait.For(ctx, hangups) == nil {
			if needsTerminal && !hasTerminal() {
				cancel()
			} else if len(requests) == 0 {
				requests <- struct{}{}
			}
		}
	})
	return ctx, requests, func() {
		cancel()
		wg.Wait()
		signal.Stop(hangups)
	}
}

func hasTerminal() bool {
	tty, err := os.Open("/dev/tty")
	return err == nil && tty.Close() == nil
}
