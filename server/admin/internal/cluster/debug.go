package cluster

import (
	"bytes"
	"compress/gzip"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"net/http"
	"os"
	"runtime"
	"runtime/debug"
	"runtime/pprof"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/wait"
	"github.com/mcpraft/mcpraft/server/admin/internal/operation"
	"github.com/mcpraft/mcpraft/server/adminapi"
)

// Limits of diagnostic data.
const (
	maxDebugBytes     = 3 << 20 // per compressed part, which must fit in a message between nodes
	maxStacks         = 5_000   // goroutines; dumping their stacks stops the world
	maxStackBytes     = 32 << 20
	defaultCPUSeconds = 5
)

// debugParts holds the writer for each kind of diagnostic data. To protect secrets, no part
// contains function arguments, the environment or the raw configuration.
var debugParts = map[string]struct {
	media string
	write func(h *Handlers, ctx context.Context, r *adminapi.DebugRequest, w io.Writer) error
}{
	"goroutines": {textPlain, func(_ *Handlers, _ context.Context, _ *adminapi.DebugRequest, w io.Writer) error {
		return pprof.Lookup("goroutine").WriteTo(w, 1)
	}},
	"stacks": {textPlain, func(_ *Handlers, _ context.Context, _ *adminapi.DebugRequest, w io.Writer) error {
		return writeStacks(w)
	}},
	"heap": {octets, func(_ *Handlers, _ context.Context, _ *adminapi.DebugRequest, w io.Writer) error {
		return pprof.Lookup("heap").WriteTo(w, 0)
	}},
	"cpu":     {octets, (*Handlers).writeCPU},
	"metrics": {textPlain, (*Handlers).writeMetrics},
	"config": {textPlain, func(h *Handlers, _ context.Context, _ *adminapi.DebugRequest, w io.Writer) error {
		_, err := io.WriteString(w, h.Observer.SettingsText())
		return err
	}},
	"workers": {"application/json", func(h *Handlers, _ context.Context, _ *adminapi.DebugRequest, w io.Writer) error {
		return indented(w, h.Observer.Workers())
	}},
	"pools": {"application/json", func(h *Handlers, _ context.Context, _ *adminapi.DebugRequest, w io.Writer) error {
		return indented(w, h.Upstreams.PoolStates())
	}},
	"process": {"application/json", func(h *Handlers, _ context.Context, _ *adminapi.DebugRequest, w io.Writer) error {
		return indented(w, h.process())
	}},
}

const (
	textPlain = "text/plain; charset=utf-8"
	octets    = "application/octet-stream"
)

// debug returns one kind of diagnostic data about this node.
func (h *Handlers) debug(ctx context.Context, c *operation.Call, r *adminapi.DebugRequest) (adminapi.DebugPart, adminapi.Info, error) {
	none := adminapi.DebugPart{}
	part, ok := debugParts[r.Part]
	switch {
	case !ok:
		return none, adminapi.Info{}, fault.New(fault.NotFound, "unknown debug part %q", r.Part).
			WithHint("available parts: %s", strings.Join(slices.Sorted(maps.Keys(debugParts)), ", "))
	case r.Seconds != 0 && r.Part != "cpu":
		return none, adminapi.Info{}, fault.New(fault.Invalid, "seconds applies only to cpu, not to %s", r.Part).WithHint("omit seconds")
	case r.Seconds > adminapi.MaxProfileSeconds:
		return none, adminapi.Info{}, fault.InvalidValue("seconds", "%d: must be at most %d", r.Seconds, adminapi.MaxProfileSeconds)
	}
	info, err := diagnosticInfo(ctx, c, r.ReadOptions)
	if err != nil {
		return none, info, err
	}
	var b bytes.Buffer
	z := gzip.NewWriter(&b)
	if err := part.write(h, ctx, r, z); err != nil {
		return none, info, err
	}
	if err := z.Close(); err != nil {
		return none, info, err
	}
	if b.Len() > maxDebugBytes {
		return none, info, fault.New(fault.TooLarge, "debug part %s is too large: %d bytes compressed, the limit is %d", r.Part, b.Len(), maxDebugBytes)
	}
	return adminapi.DebugPart{Type: part.media, Gzip: b.Bytes()}, info, nil
}

// WritePart responds with the decompressed content of p.
func WritePart(x *operation.Response, p adminapi.DebugPart) error {
	text, err := gzip.NewReader(bytes.NewReader(p.Gzip))
	if err != nil {
		return fault.New(fault.Internal, "cannot decompress the node's response: %w", err)
	}
	x.Header().Set("Content-Type", p.Type)
	x.WriteHeader(http.StatusOK)
	_, _ = io.Copy(x, text) // an error means that the client is gone
	return nil
}

// writeStacks writes the stack and wait time of each goroutine.
func writeStacks(w io.Writer) error {
	if n := runtime.NumGoroutine(); n > maxStacks {
		return fault.New(fault.Overloaded, "cannot dump stacks: this node has %d goroutines, and the dump would pause it for too long", n).
			WithHint("request the goroutines part instead, which groups them by stack")
	}
	text := make([]byte, 1<<20)
	n := runtime.Stack(text, true)
	for n == len(text) && n < maxStackBytes {
		text = make([]byte, 2*len(text))
		n = runtime.Stack(text, true)
	}
	for line := range strings.Lines(string(text[:n])) {
		// Strip the arguments from frames such as pkg.(*Type).Method(0x1, ...), because small
		// values appear verbatim.
		if at := strings.LastIndexByte(line, '('); at > 0 && strings.HasSuffix(line, ")\n") && line[0] != '\t' {
			line = line[:at] + "(...)\n"
		}
		if _, err := io.WriteString(w, line); err != nil {
			return err
		}
	}
	return nil
}

func (*Handlers) writeCPU(ctx context.Context, r *adminapi.DebugRequest, w io.Writer) error {
	seconds := r.Seconds
	if seconds == 0 {
		seconds = defaultCPUSeconds
	}
	if err := pprof.StartCPUProfile(w); err != nil {
		return fault.New(fault.Conflict, "a CPU profile is already running on this node").WithHint("try again in a moment")
	}
	defer pprof.StopCPUProfile()
	if wait.Sleep(ctx, time.Duration(seconds)*time.Second) != nil {
		return fault.New(fault.Timeout, "the request ended before the profile was complete")
	}
	return nil
}

// writeMetrics writes the output of /metrics.
func (h *Handlers) writeMetrics(ctx context.Context, _ *adminapi.DebugRequest, w io.Writer) error {
	r, err := http.NewRequestWithContext(ctx, http.MethodGet, "/metrics", http.NoBody)
	if err != nil {
		return err
	}
	answer := &plainResponse{Writer: w, header: make(http.Header)}
	h.Gathered.ServeHTTP(answer, r)
	if answer.status >= http.StatusBadRequest {
		return fault.New(fault.Unavailable, "cannot gather metrics: status %d", answer.status)
	}
	return nil
}

// A plainResponse is an http.ResponseWriter that passes the body to an io.Writer.
type plainResponse struct {
	io.Writer
	header http.Header
	status int
}

func (p *plainResponse) Header() http.Header    { return p.header }
func (p *plainResponse) WriteHeader(status int) { p.status = status }

func indented(w io.Writer, v any) error {
	e := json.NewEncoder(w)
	e.SetIndent("", "  ")
	e.SetEscapeHTML(false)
	return e.Encode(v)
}

// processInfo describes the build of a node's process and its system resources.
type processInfo struct {
	Node        string            `json:"node"`
	Version     string            `json:"version"`
	PID         int               `json:"pid"`
	Now         time.Time         `json:"now"`
	Platform    string            `json:"platform"`
	Kernel      string            `json:"kernel,omitempty"`
	CPUs        int               `json:"cpus"`
	MaxProcs    int               `json:"gomaxprocs"`
	MemoryLimit int64             `json:"memory_limit_bytes"`
	Goroutines  int               `json:"goroutines"`
	Files       int               `json:"open_files,omitempty"`
	MaxFiles    uint64            `json:"open_files_limit,omitempty"`
	Build       map[string]string `json:"build"`
	Modules     []string          `json:"modules"`
}

func (h *Handlers) process() processInfo {
	p := processInfo{
		Node: h.Node, Version: h.Observer.Status().Version, PID: os.Getpid(), Now: time.Now(), Platform: runtime.GOOS + "/" + runtime.GOARCH,
		CPUs: runtime.NumCPU(), MaxProcs: runtime.GOMAXPROCS(0), MemoryLimit: debug.SetMemoryLimit(-1), Goroutines: runtime.NumGoroutine(), Build: map[string]string{},
	}
	if text, err := os.ReadFile("/proc/sys/kernel/osrelease"); err == nil { // Linux only
		p.Kernel = strings.TrimSpace(string(text))
	}
	if files, err := os.ReadDir("/dev/fd"); err == nil {
		p.Files = len(files)
	}
	var limit syscall.Rlimit
	if syscall.Getrlimit(syscall.RLIMIT_NOFILE, &limit) == nil {
		p.MaxFiles = uint64(limit.Cur)
	}
	if build, ok := debug.ReadBuildInfo(); ok {
		p.Build["go"] = build.GoVersion
		for _, s := range build.Settings {
			if strings.HasPrefix(s.Key, "vcs.") || s.Key == "CGO_ENABLED" || s.Key == "-tags" {
				p.Build[s.Key] = s.Value
			}
		}
		for _, m := range build.Deps {
			p.Modules = append(p.Modules, fmt.Sprint(m.Path, " ", m.Version))
		}
	}
	return p
}
