package cli

import (
	"context"
	"fmt"
	"io"
	"os"
	"strings"

	"golang.org/x/term"
)

// maxLineBytes limits a line that a user types or pastes.
const maxLineBytes = 16 << 10

// ReadLine returns the next line of standard input without surrounding white space. It reads nothing
// beyond that line. A read cannot be canceled, so if ctx ends first, the next line is lost.
func (a *App) ReadLine(ctx context.Context) (string, error) {
	return awaitInput(ctx, func() (line []byte, err error) {
		for b := []byte{0}; b[0] != '\n' && len(line) < maxLineBytes; line = append(line, b[0]) {
			if _, err = io.ReadFull(a.Stdin, b); err != nil {
				break
			}
		}
		if len(line) > 0 {
			return line, nil
		}
		return nil, err
	})
}

// Ask asks a question whose default answer is yes. Without a terminal, it returns false.
func (a *App) Ask(ctx context.Context, question string) bool {
	if !IsTerminal(a.Stdin) || !IsTerminal(a.Stderr) {
		return false
	}
	fmt.Fprintf(a.Stderr, "%s [Y/n] ", Escape(question))
	answer, err := a.ReadLine(ctx)
	return err == nil && strings.HasPrefix("yes", strings.ToLower(answer))
}

// PromptSecret reads one secret from standard input. On a terminal, it shows prompt and turns off
// echo. The secret is empty if the user entered nothing.
func (a *App) PromptSecret(ctx context.Context, prompt string) (string, error) {
	in, ok := a.Stdin.(*os.File)
	if !ok || !IsTerminal(in) {
		return a.ReadValue("-", MaxTokenBytes)
	}
	state, err := term.GetState(int(in.Fd()))
	if err != nil {
		return "", err
	}
	fmt.Fprintf(a.Stderr, "%s: ", Escape(prompt))
	defer fmt.Fprintln(a.Stderr)
	secret, _ := awaitInput(ctx, func() ([]byte, error) { return term.ReadPassword(int(in.Fd())) }) // an error leaves it empty
	if ctx.Err() != nil {
		_ = term.Restore(int(in.Fd()), state) // turns echo back on
		return "", ctx.Err()
	}
	return valueOf(InputName("-"), secret)
}

func awaitInput(ctx context.Context, read func() ([]byte, error)) (string, error) {
	var text []byte
	done := make(chan error, 1)
	go func() { // a read cannot be canceled, so it ends with the process
		var err error
		text, err = read()
		done <- err
	}()
	select {
	case err := <-done:
		return strings.TrimSpace(string(text)), err
	case <-ctx.Done():
		return "", ctx.Err()
	}
}
