package cli

import (
	"fmt"
	"io"
	"os"

	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/net/oauth"
	"github.com/mcpraft/mcpraft/internal/text/savedfile"
)

// maxInput limits the size of argument input. No message can be larger.
const maxInput = 16 << 20

// ReadInput returns the exact contents of a file, or of standard input if path is "-".
func (a *App) ReadInput(path string) ([]byte, error) {
	in := a.Stdin
	if path != "-" {
		f, err := os.Open(path)
		if err != nil {
			return nil, err
		}
		defer f.Close()
		in = f
	}
	data, err := io.ReadAll(io.LimitReader(in, maxInput+1))
	if err == nil && len(data) > maxInput {
		err = fmt.Errorf("%s is larger than %d bytes", path, maxInput)
	}
	return data, err
}

// MaxTokenBytes limits the size of a bearer token.
const MaxTokenBytes = 16 << 10

// ReadToken reads a token from a file, or from standard input if path is "-", and trims surrounding
// white space.
func (a *App) ReadToken(path string) (string, error) {
	token, err := a.ReadValue(path, MaxTokenBytes)
	if err != nil {
		return "", fault.New(fault.Invalid, "cannot read the token: %v", err)
	}
	if token == "" {
		return "", fault.New(fault.Invalid, "cannot read the token: %s is empty", InputName(path))
	}
	return token, nil
}

// ReadText returns the text of the file at path, or of standard input if path is "-".
func (a *App) ReadText(path string, limit int64) ([]byte, error) {
	if path != "-" {
		return savedfile.Read(path, limit)
	}
	text, err := savedfile.ReadFrom(a.Stdin, limit)
	if err != nil {
		err = fmt.Errorf("%s: %w", InputName(path), err)
	}
	return text, err
}

// ReadValue is like ReadText for a single value, such as a token or secret, and trims it.
func (a *App) ReadValue(path string, limit int64) (string, error) {
	text, err := a.ReadText(path, limit)
	if err != nil {
		return "", err
	}
	return valueOf(InputName(path), string(text))
}

// valueOf is like [savedfile.ValueOf], but its error names the source of text.
func valueOf(source, text string) (string, error) {
	value, err := savedfile.ValueOf(text)
	if err != nil {
		return "", fault.New(fault.Invalid, "%s: %v", source, err)
	}
	return value, nil
}

// ReadPrivateKey returns the text of the OAuth client's key that --private-key-file names.
func (a *App) ReadPrivateKey(path string) (string, error) {
	text, err := a.ReadValue(path, oauth.MaxKeyBytes)
	if err == nil {
		_, err = oauth.ParseKey(text)
	}
	if err != nil {
		return "", fault.New(fault.Invalid, "invalid --private-key-file: %v", err)
	}
	return text, nil
}

// InputName returns the name of path for use in messages.
func InputName(path string) string {
	if path == "-" {
		return "standard input"
	}
	return path
}
