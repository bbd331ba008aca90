package cli

import (
	"fmt"
	"os/exec"
	"runtime"
	"strings"
	"time"
)

// browserStart is how long to wait for the program that opens a browser to fail. A browser that was
// not running yet does not exit.
const browserStart = time.Second

// OpenBrowser opens a web page with the command in $BROWSER, or else in the default browser.
func (a *App) OpenBrowser(address string) error {
	if !strings.HasPrefix(address, "https://") && !strings.HasPrefix(address, "http://") {
		return fmt.Errorf("%q is not a web page", address) // other schemes start other programs
	}
	opener := strings.Fields(a.Getenv("BROWSER"))
	if _, err := exec.LookPath(a.Getenv("BROWSER")); err == nil { // the path can contain spaces
		opener = []string{a.Getenv("BROWSER")}
	}
	switch {
	case len(opener) > 0:
	case runtime.GOOS == "darwin":
		opener = []string{"open"}
	default:
		opener = []string{"xdg-open"}
	}
	cmd := exec.Command(opener[0], append(opener[1:], address)...) //nolint:noctx // the browser outlives the command
	if err := cmd.Start(); err != nil {
		return err
	}
	exited := make(chan error, 1)
	go func() { exited <- cmd.Wait() }() // ends with the browser or with this process
	select {
	case err := <-exited:
		return err
	case <-time.After(browserStart):
		return nil
	}
}
