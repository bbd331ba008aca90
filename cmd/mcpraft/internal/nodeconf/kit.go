package nodeconf

import (
	"fmt"
	"os"
	"strings"
	"unicode/utf8"

	"github.com/spf13/cobra"
	"golang.org/x/term"

	"github.com/mcpraft/mcpraft/cmd/mcpraft/config"
	"github.com/mcpraft/mcpraft/cmd/mcpraft/internal/cli"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/storage/seal"
	"github.com/mcpraft/mcpraft/internal/text/savedfile"
)

const maxPassphraseBytes = 1024

// KitFlags name the secret half of a recovery kit.
type KitFlags struct{ File, passphraseFile string }

// Add registers the recovery kit flags on cmd. usage is the help for --kit.
func (k *KitFlags) Add(cmd *cobra.Command, usage string) {
	cmd.Flags().StringVar(&k.File, "kit", "", usage)
	_ = cmd.MarkFlagFilename("kit")
	k.AddPassphrase(cmd)
}

// AddPassphrase registers the --passphrase-file flag on cmd.
func (k *KitFlags) AddPassphrase(cmd *cobra.Command) {
	cmd.Flags().StringVar(&k.passphraseFile, "passphrase-file", "", "`FILE` with the passphrase of the recovery kit; empty: prompt at the terminal")
	_ = cmd.MarkFlagFilename("passphrase-file")
}

// Open reads the kit. It returns nil if no kit was given.
func (k *KitFlags) Open(a *cli.App) (*seal.Kit, error) {
	if k.File == "" {
		return nil, nil
	}
	text, err := config.ReadKit(k.File)
	if err != nil {
		return nil, err
	}
	kit, err := seal.ParseKit(text, func() (string, error) {
		data, err := k.readPassphrase(a, "Passphrase for the kit: ", "use --passphrase-file")
		words, invalid := passphraseOf(data)
		if invalid != nil { // an existing kit can be sealed with any bytes
			a.Note("warning: %v; trying it as it is", invalid)
			words = savedfile.Trim(strings.TrimPrefix(string(data), "\ufeff"))
		}
		return words, err
	})
	if err != nil {
		return nil, fault.New(fault.Of(err), "%s: %v", k.File, err).WithHint("%s", fault.As(err).Hint)
	}
	return kit, nil
}

// passphraseOf returns the passphrase in the result of readPassphrase. It is trimmed so that both sources agree.
func passphraseOf(data []byte) (words string, err error) {
	if data, err = savedfile.Text(data); err == nil {
		words, err = savedfile.ValueOf(string(data))
	}
	if err != nil {
		return "", fault.New(fault.Invalid, "invalid passphrase: %v", err)
	}
	return words, nil
}

// readPassphrase returns the bytes of the passphrase file, or prompts without echo. If neither is
// possible, the error includes hint.
func (k *KitFlags) readPassphrase(a *cli.App, prompt, hint string) ([]byte, error) {
	if k.passphraseFile != "" {
		data, err := savedfile.ReadWith(k.passphraseFile, maxPassphraseBytes, func(data []byte) ([]byte, error) { return data, nil })
		if err != nil {
			return nil, fault.New(fault.Invalid, "--passphrase-file: %v", err)
		}
		return data, nil
	}
	terminal, ok := a.Stdin.(*os.File)
	if !ok || !cli.IsTerminal(terminal) {
		return nil, fault.New(fault.Invalid, "cannot prompt for a passphrase: standard input is not a terminal").WithHint("%s", hint)
	}
	fmt.Fprint(a.Stderr, prompt)
	words, err := term.ReadPassword(int(terminal.Fd()))
	fmt.Fprintln(a.Stderr)
	return words, err
}

const minPassphrase = 12

// NewPassphrase reads and validates the passphrase for a new recovery kit.
func (k *KitFlags) NewPassphrase(a *cli.App) (string, error) {
	read := func(prompt string) (string, error) {
		data, err := k.readPassphrase(a, prompt, "use --passphrase-file or --no-passphrase")
		if err != nil {
			return "", err
		}
		return passphraseOf(data)
	}
	words, err := read("Passphrase for the kit: ")
	if err != nil {
		return "", err
	}
	if n := utf8.RuneCountInString(words); n < minPassphrase {
		return "", fault.New(fault.Invalid, "passphrase is too short: got %d characters, must be at least %d", n, minPassphrase).WithHint("use several words, or pass --no-passphrase")
	}
	again, err := read("Confirm passphrase: ")
	if err == nil && again != words {
		return "", fault.New(fault.Invalid, "the passphrases do not match; no kit was created")
	}
	return words, err
}
