package openapi

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"os"
	"os/exec"
	"runtime"
	"time"

	"github.com/mcpraft/mcpraft/internal/fault"
)

// Limits of [ConvertIsolated].
const (
	MaxIsolatedBytes  = 4 << 20
	MaxIsolatedTime   = 20 * time.Second
	maxIsolatedMemory = 512 << 20
)

const (
	childArgument = "__convert-openapi"
	exitMemory    = 3 // the child's exit code above maxIsolatedMemory
	useCLI        = "convert it on your machine: mcpraft upstreams add NAME --openapi FILE"
)

type childRequest struct {
	Document []byte
	Options  Options
}

type childResponse struct {
	Result *Result
	Error  *fault.Error
}

// The child runs during initialization, so that every binary that can start one can also be one.
func init() {
	if len(os.Args) == 2 && os.Args[1] == childArgument {
		os.Exit(childMain())
	}
}

// ConvertIsolated is like Parse and Convert, in a child process with limited time and memory. The
// child reads no files or URLs, and inherits no environment.
func ConvertIsolated(ctx context.Context, document []byte, options Options) (*Result, error) {
	if len(document) > MaxIsolatedBytes {
		return nil, tooLarge("a node converts at most %d MiB", MaxIsolatedBytes>>20).WithHint(useCLI)
	}
	ctx, cancel := context.WithTimeout(ctx, MaxIsolatedTime)
	defer cancel()
	request, _ := json.Marshal(childRequest{document, options}) // plain types always encode
	child := exec.CommandContext(ctx, executable(), childArgument)
	child.Stdin, child.Env = bytes.NewReader(request), []string{"GOMAXPROCS=1"}
	output, err := child.Output()
	var response childResponse
	if err == nil {
		err = json.Unmarshal(output, &response)
	}
	switch {
	case errors.Is(ctx.Err(), context.DeadlineExceeded):
		return nil, tooLarge("its conversion exceeds the time limit").WithHint(useCLI)
	case ctx.Err() != nil:
		return nil, ctx.Err()
	case child.ProcessState.ExitCode() == exitMemory:
		return nil, tooLarge("its conversion needs more than %d MiB of memory", maxIsolatedMemory>>20).WithHint(useCLI)
	case err != nil:
		return nil, fault.New(fault.Internal, "cannot convert the description: %w", err).WithHint(useCLI)
	case response.Error != nil:
		return nil, response.Error
	}
	return response.Result, nil
}

func executable() string {
	if runtime.GOOS == "linux" {
		return "/proc/self/exe" // this binary, even after an upgrade has replaced the file
	}
	path, _ := os.Executable() // starting "" fails
	return path
}

// childMain watches its own limits while it converts, because not every system can limit memory, and
// because the parent can fail. The end of the process ends the conversion.
func childMain() (code int) {
	defer LimitMemory(maxIsolatedMemory, func(error) { os.Exit(exitMemory) })()
	defer time.AfterFunc(2*MaxIsolatedTime, func() { os.Exit(1) }).Stop()
	if convertStandardInput() != nil {
		return 1
	}
	return 0
}

func convertStandardInput() error {
	var request childRequest
	if err := json.NewDecoder(os.Stdin).Decode(&request); err != nil {
		return err
	}
	var result *Result
	document, err := Parse(context.Background(), request.Document)
	if err == nil {
		result, err = document.Convert(request.Options)
	}
	output, _ := json.Marshal(childResponse{result, fault.As(err)}) // Convert has encoded the schemas
	if len(output) > maxOutput {
		output, _ = json.Marshal(childResponse{Error: tooLarge("its tools have more than %d MiB", maxOutput>>20).WithHint(useCLI)})
	}
	_, err = os.Stdout.Write(output)
	return err
}
