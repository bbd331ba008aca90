package mcp

import (
	"context"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/mcpraft/mcpraft/cmd/mcpraft/internal/cli"
	"github.com/mcpraft/mcpraft/cmd/mcpraft/internal/service"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/redact"
	"github.com/mcpraft/mcpraft/internal/shell"
	"github.com/mcpraft/mcpraft/server/bridge"
)

// wakeTimeout limits the request to the service manager, which does not wait for the node.
const wakeTimeout = 5 * time.Second

// wakeLaptop starts the service of the laptop's node if t is that node and it is stopped. It makes the errors
// of gateway name the next step. It starts the service only once, so that a running client does not undo a
// later stop.
func wakeLaptop(ctx context.Context, a *cli.App, t cli.Target, gateway bridge.HTTP) bridge.HTTP {
	contexts, err := a.LoadContexts()
	if err != nil {
		return gateway
	}
	laptop := contexts.Saved[cli.LaptopContext]
	if laptop.CommandFile == "" || !slices.Equal(laptop.Addresses, t.Addresses) {
		return gateway
	}
	home, _ := a.Home() // without one, launchd's file is not found
	manager := service.New(service.Laptop, home, filepath.Dir(laptop.CommandFile))
	if _, err := os.Stat(manager.File()); err == nil && !laptop.Answers() {
		ctx, cancel := context.WithTimeout(ctx, wakeTimeout)
		defer cancel()
		if err := manager.Wake(ctx); err != nil {
			gateway.Logger.Warn("cannot start the node's service", "error", err)
		}
	}
	find := gateway.Find
	gateway.Find = func(ctx context.Context) ([]string, error) {
		if !laptop.Answers() {
			return nil, fault.New(fault.Unreachable, "the mcpraft node on this machine is not running; to start it, run: mcpraft setup") // logs omit hints
		}
		return find(ctx)
	}
	return gateway
}

// maxShownCommand limits the command line that the node receives, in bytes.
const maxShownCommand = 512

// shownCommand returns the value of processrelay.HeaderCommand. The client has expanded its variables, so it
// masks every argument that could be a secret.
func shownCommand(command []string) string {
	list := cli.Map(command, func(word string) any { return word })
	redact.Value(list)
	words := cli.Map(list, func(item any) string {
		word, _ := item.(string)
		if name, value, found := strings.Cut(word, "="); found && redact.LooksRandom(value) {
			return name + "=" + redact.Mask
		} else if redact.LooksRandom(word) && !filepath.IsAbs(word) {
			return redact.Mask
		}
		return redact.URLsIn(word)
	})
	line := shell.Join(words...)
	return url.QueryEscape(line[:min(len(line), maxShownCommand)])
}
