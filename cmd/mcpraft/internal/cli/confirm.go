package cli

import (
	"bufio"
	"fmt"
	"io"
	"strings"

	"github.com/mcpraft/mcpraft/internal/fault"
)

// maxAnswerBytes limits the input line that confirm reads.
const maxAnswerBytes = 1024

// Confirm asks for confirmation of an irreversible action unless yes (--yes) is set. The user must
// type word, such as the cluster name; without a terminal, confirm fails. what completes the
// sentence "This will …".
func (a *App) Confirm(what, word string, yes bool) error {
	if yes {
		return nil
	}
	if !IsTerminal(a.Stdin) {
		return fault.New(fault.Invalid, "confirmation is required, but standard input is not a terminal: this will %s", what).
			WithHint("add --yes to confirm, or --dry-run to see what would happen")
	}
	a.Note("This will %s.", what)
	fmt.Fprintf(a.Stderr, "Type %s to confirm: ", Escape(word))
	answer, err := bufio.NewReader(io.LimitReader(a.Stdin, maxAnswerBytes)).ReadString('\n')
	if strings.TrimSpace(answer) == word {
		return nil
	}
	if err != nil && err != io.EOF {
		return err
	}
	return fault.New(fault.Precondition, "not confirmed: nothing was changed")
}
