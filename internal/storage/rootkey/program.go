package rootkey

import (
	"bytes"
	"cmp"
	"context"
	"encoding/base64"
	"encoding/hex"
	"encoding/json"
	"errors"
	"io/fs"
	"os/exec"
	"regexp"
	"strings"
	"sync/atomic"
	"time"
	"unicode"

	"github.com/mcpraft/mcpraft/internal/fault"
)

// MaxAnswer is the maximum size in bytes of a response from a program or server.
const MaxAnswer = 64 << 10

const (
	maxMessageBytes = 300 // maximum bytes of a program's or server's message to include in an error
	outputDelay     = time.Second
)

// Values of Request.Op.
const (
	OpWrap   = "wrap"
	OpUnwrap = "unwrap"
)

// A Request is the JSON object that a program reads from its standard input.
type Request struct {
	Version int    `json:"version"` // always 1
	Op      string `json:"op"`
	Key     string `json:"key"`
	Data    []byte `json:"data"`
}

// An Answer is the JSON object that a program writes to its standard output. It has either Data or
// Error.
type Answer struct {
	Key   string `json:"key,omitempty"` // optional; must match the request
	Data  []byte `json:"data,omitempty"`
	Error string `json:"error,omitempty"`
	Hint  string `json:"hint,omitempty"`
	Retry string `json:"retry,omitempty"` // used with Error; empty means that a retry may succeed
}

// Values of Answer.Retry.
const (
	RetryNo    = "no"    // this request is denied; other requests may succeed
	RetryNever = "never" // the credentials are wrong, and retrying is harmful
)

// A Program is a seal.Wrapper that runs a command for each request. The command inherits this
// process's environment.
type Program struct {
	Command []string
	Key     string // name of the key that the program should use

	locked atomic.Pointer[fault.Error] // set once the program has returned RetryNever
}

// Wrap implements seal.Wrapper.
func (p *Program) Wrap(ctx context.Context, secret []byte) ([]byte, error) {
	return p.call(ctx, OpWrap, secret)
}

// Unwrap implements seal.Wrapper.
func (p *Program) Unwrap(ctx context.Context, wrapped []byte) ([]byte, error) {
	return p.call(ctx, OpUnwrap, wrapped)
}

func (p *Program) call(ctx context.Context, op string, data []byte) ([]byte, error) {
	if err := p.locked.Load(); err != nil {
		return nil, err
	}
	request, err := json.Marshal(Request{Version: 1, Op: op, Key: p.Key, Data: data})
	if err != nil {
		return nil, err
	}
	running, stop := context.WithCancel(ctx)
	defer stop()
	stdout, stderr := &limitedBuffer{overflow: stop}, &limitedBuffer{overflow: stop}
	cmd := exec.CommandContext(running, p.Command[0], p.Command[1:]...)
	cmd.Stdin, cmd.Stdout, cmd.Stderr, cmd.WaitDelay = bytes.NewReader(append(request, '\n')), stdout, stderr, outputDelay
	endWithChildren(cmd)
	err = cmd.Run()

	name, said := p.Command[0], lastLine(stderr.data, data)
	answer, malformed := parseResponse(stdout.data)
	switch {
	case errors.Is(err, exec.ErrNotFound) || errors.Is(err, fs.ErrNotExist) || errors.Is(err, fs.ErrPermission):
		return nil, fault.New(fault.Forbidden, "cannot start %s: %v", name, err).WithHint("install it, and make it executable by the user that runs the node")
	case stdout.full || stderr.full:
		return nil, fault.New(fault.Forbidden, "%s wrote more than %d bytes and was stopped", name, MaxAnswer).WithHint(hintProtocol)
	case malformed == nil && answer.Error != "": // even if ctx is done: a wrong PIN must be recorded
		return nil, p.rejectionError(answer, data)
	case ctx.Err() != nil:
		return nil, fault.New(fault.Unavailable, "%s did not %s in time and was stopped%s", name, op, said).WithHint("check that the program can reach its token or server")
	case err != nil:
		return nil, fault.New(fault.Unavailable, "%s failed to %s: %v%s", name, op, err, said).WithHint("run it manually as the node's user; %s", hintProtocol)
	case malformed != nil:
		return nil, fault.New(fault.Forbidden, "%s failed to %s: %v%s", name, op, malformed, said).WithHint(hintProtocol)
	case answer.Key != "" && answer.Key != p.Key:
		return nil, fault.New(fault.Forbidden, "%s was called for key %q but responded for a different key", name, p.Key).WithHint(hintProtocol)
	}
	return answer.Data, nil
}

const hintProtocol = "see docs/format/root-program.md for the required input and output"

// parseResponse parses a program's output. Its errors never quote text, which may contain a secret.
func parseResponse(text []byte) (a Answer, err error) {
	if json.Unmarshal(text, &a) != nil {
		return Answer{}, errors.New("the response is not a single JSON object with base64 data")
	}
	if len(a.Data) == 0 && a.Error == "" {
		return Answer{}, errors.New("the response has neither data nor error")
	}
	return a, nil
}

func (p *Program) rejectionError(a Answer, sent []byte) error {
	kind := fault.Forbidden
	if a.Retry == "" {
		kind = fault.Unavailable
	}
	err := fault.New(kind, "%s", sanitizeMessage(a.Error, sent)).WithHint("%s", cmp.Or(sanitizeMessage(a.Hint, sent), "run "+p.Command[0]+" manually as the node's user; "+hintProtocol))
	if a.Retry == RetryNever {
		p.locked.Store(err)
	}
	return err
}

// lastLine returns an error message suffix that quotes the sanitized last line of stderr.
func lastLine(stderr, sent []byte) string {
	text := strings.TrimSpace(string(stderr))
	if text == "" {
		return ""
	}
	return "; it said: " + sanitizeMessage(text[strings.LastIndexByte(text, '\n')+1:], sent)
}

// secretLike matches text that may be 32 bytes in base64 or hexadecimal.
var secretLike = regexp.MustCompile(`[A-Za-z0-9+/_-]{43}=|[0-9A-Fa-f]{64}`)

// sanitizeMessage sanitizes a program's or server's message for logging. It removes the data that
// was sent and anything that looks like an unwrapped secret, replaces unprintable characters, and
// truncates the result.
func sanitizeMessage(words string, sent []byte) string {
	if len(sent) > 0 {
		words = strings.NewReplacer(base64.StdEncoding.EncodeToString(sent), "[data]", hex.EncodeToString(sent), "[data]", string(sent), "[data]").Replace(words)
	}
	words = secretLike.ReplaceAllString(words, "[data]")
	return strings.Map(func(r rune) rune {
		if !unicode.IsPrint(r) {
			return ' '
		}
		return r
	}, words[:min(len(words), maxMessageBytes)])
}

// limitedBuffer buffers up to MaxAnswer bytes and calls overflow if more are written.
type limitedBuffer struct {
	data     []byte
	full     bool
	overflow func()
}

func (c *limitedBuffer) Write(p []byte) (int, error) {
	if len(c.data)+len(p) > MaxAnswer {
		c.full = true
		c.overflow()
		return 0, errors.New("too much output")
	}
	c.data = append(c.data, p...)
	return len(p), nil
}
