package scripttest

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/mcpraft/mcpraft/cmd/mcpraft/config"
	"github.com/mcpraft/mcpraft/cmd/mcpraft/internal/cli"
	"github.com/mcpraft/mcpraft/cmd/mcpraft/internal/clitest"
	"github.com/mcpraft/mcpraft/cmd/mcpraft/internal/diagnose"
	"github.com/mcpraft/mcpraft/cmd/mcpraft/internal/rootcmd"
	"github.com/mcpraft/mcpraft/server/adminapi"
)

// startServer runs "mcpraft server" until stop is called, which returns the exit
// code. It returns when the node serves.
func startServer(t *testing.T, file string, flags ...string) (stop func() int) {
	t.Helper()
	a, _, _ := clitest.NewApp()
	lines, stderr := io.Pipe()
	a.Stderr = stderr
	ctx, cancel := context.WithCancel(t.Context())
	exit := make(chan int, 1)
	go func() {
		exit <- rootcmd.Execute(ctx, a, append([]string{"server", "--config", file}, flags...))
		stderr.Close()
	}()
	log := bufio.NewScanner(lines)
	var seen strings.Builder
	for serving := false; !serving; {
		if !log.Scan() {
			cancel()
			t.Fatalf("the node ended with %d before it served:\n%s", <-exit, seen.String())
		}
		seen.WriteString(log.Text() + "\n")
		serving = strings.Contains(log.Text(), "msg=serving")
	}
	drained := make(chan struct{})
	go func() {
		defer close(drained)
		for log.Scan() {
			seen.WriteString(log.Text() + "\n")
		}
		_, _ = io.Copy(&seen, lines) // after a line that is too long for the scanner
	}()
	return func() int {
		cancel()
		<-drained
		if t.Failed() {
			t.Logf("output of the node:\n%s", &seen)
		}
		return <-exit
	}
}

func TestServerServesAndStopsInOrder(t *testing.T) {
	t.Parallel()
	for _, tls := range []bool{false, true} {
		t.Run(fmt.Sprintf("tls=%t", tls), func(t *testing.T) {
			file, addr := clitest.WriteNode(t, tls)
			stop := startServer(t, file)
			loaded, err := config.Load(config.Layers{Files: []string{file}})
			if err != nil {
				t.Fatal(err)
			}
			client, err := diagnose.AdminClient(&cli.App{Dial: clitest.Dial}, &loaded.Config, "")
			if err != nil {
				t.Fatal(err)
			}
			health, err := client.Health(t.Context(), adminapi.Readyz)
			if err != nil || health.Status != "ok" {
				t.Errorf("health at %s = %+v, %v", addr, health, err)
			}
			client.Close()

			a, _, stderr := clitest.NewApp()
			if code := rootcmd.Execute(t.Context(), a, []string{"server", "-c", file}); code != 5 || !strings.Contains(stderr.String(), "listen.peer.addr: the port cannot be opened") {
				t.Errorf("a second server on the same ports: exit %d, %s", code, stderr)
			}
			if code := stop(); code != 0 {
				t.Errorf("exit = %d, want 0", code)
			}
			again := startServer(t, file)
			if code := again(); code != 0 {
				t.Errorf("exit after a second start = %d, want 0", code)
			}
		})
	}
}

func TestServerRefusesWhatValidateRefuses(t *testing.T) {
	t.Parallel()
	file, _ := clitest.WriteNode(t, false)
	if err := os.Chmod(filepath.Join(filepath.Dir(file), "token"), 0o644); err != nil {
		t.Fatal(err)
	}
	a, _, stderr := clitest.NewApp()
	if code := rootcmd.Execute(t.Context(), a, []string{"server", "-c", file}); code != 2 || !strings.Contains(stderr.String(), "is readable by all users") {
		t.Errorf("exit %d, %s", code, stderr)
	}
	if _, err := os.Stat(filepath.Join(filepath.Dir(file), "data")); err == nil {
		t.Error("the data directory was made")
	}
}
