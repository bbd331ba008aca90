package cli

import (
	"bytes"
	"strings"
)

// testApp returns an App without a terminal, an environment or anything to read.
func testApp() (a *App, stdout, stderr *bytes.Buffer) {
	stdout, stderr = new(bytes.Buffer), new(bytes.Buffer)
	return &App{
		Stdin: strings.NewReader(""), Stdout: stdout, Stderr: stderr,
		Getenv:  func(string) string { return "" },
		Environ: func() []string { return nil },
	}, stdout, stderr
}
