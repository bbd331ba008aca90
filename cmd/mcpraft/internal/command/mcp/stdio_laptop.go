package mcp

import (
	"context"
	"net/url"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/mcpraft/mcpraft/cmd/mcpraft/internal/cli"
	"github.com/mcpraft/mcpraft/cmd/mcpraft/internal/service"
	"github.com/mcpraft/mcpraft/cmd/mcpraft/stdiobridge"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/text/redact"
	"github.com/mcpraft/mcpraft/internal/text/shell"
)

// wakeTimeout limits the request to the service manager, which does not wait for the node.
const wakeTimeout = 5 * time.Second

// wakeLaptop starts the service of the laptop's node if t is that node and it is stopped. It makes the errors
// of gateway name the next step. It starts the service only once, so that a running client does not undo a
// later stop.
func wakeLaptop(ctx context.Context, a *cli.App, t cli.Target, gateway stdiobridge.HTTP) stdiobridge.HTTP {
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

var (
	flagName   = regexp.MustCompile(`^(-[A-Za-z]{1,3}|--([a-z][a-z-]*)?)$`)
	assignment = regexp.MustCompile(`^(-{0,2}[A-Za-z][A-Za-z_.-]*)=([^=].*)$`)
	wholeURL   = regexp.MustCompile(`^[A-Za-z][A-Za-z0-9+.-]*://[^\s"'<>\\|]+$`)

	// plainWord matches a path, a small number, a variable's name, or the name of a package, an image or a script.
	plainWord = regexp.MustCompile(`^((~|\.\.?)?(/[\pL\d ._@-]*)*|\d{1,5}|[A-Z]+(_[A-Z]+)+|` +
		`(@[a-z\d._-]+/[a-z\d._-]+|[a-z][a-z._/-]*)((@|:|==)(latest|v?\d[\d.]*))?)$`)
)

// shownCommand returns the value of processrelay.HeaderCommand. The client has expanded its variables, and a
// password can have any form, so it masks every argument that is not evidently harmless.
func shownCommand(command, environ []string) string {
	var secrets []string
	for _, variable := range environ {
		if name, value, _ := strings.Cut(variable, "="); len(value) > 3 && !filepath.IsAbs(value) && redact.IsSecret(name, value) {
			secrets = append(secrets, value)
		}
	}
	masked := func(name, value string) string {
		switch {
		case slices.ContainsFunc(secrets, func(secret string) bool { return strings.Contains(value, secret) }):
		case wholeURL.MatchString(value):
			return redact.URL(value)
		case flagName.MatchString(value):
			return value
		case strings.EqualFold(name, "-p"), strings.EqualFold(name, "-k"), redact.IsKeyHeader(name):
		case plainWord.MatchString(value) && (filepath.IsAbs(value) || !redact.LooksRandom(value)):
			return value
		}
		return redact.Mask
	}
	list := cli.Map(command, func(word string) any { return word })
	redact.Value(list)
	words := slices.Clone(command)
	for i := 1; i < len(words); i++ {
		word, _ := list[i].(string)
		if parts := assignment.FindStringSubmatch(word); parts != nil {
			words[i] = parts[1] + "=" + masked(parts[1], parts[2])
		} else {
			words[i] = masked(cli.TextIf(flagName.MatchString(command[i-1]), command[i-1]), word)
		}
	}
	line := shell.Join(words...)
	return url.QueryEscape(line[:min(len(line), maxShownCommand)])
}
