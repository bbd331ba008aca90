# A short list: each linter states what it has caught or prevents here.
version: "2"
linters:
  default: none
  enable:
    - errcheck      # a dropped error of a write or a sync loses data
    - govet         # the compiler's own second opinion
    - ineffassign   # a value computed and not used is a mistake of thought
    - staticcheck   # with the style checks, which make staticcheck omits
    - unused        # dead code is read by everyone and used by no one
    - errorlint     # wrapped errors must be asserted with errors.AsType
    - nilerr        # returning nil where err was set hides a failure
    - sloglint      # constant messages, keys not built at run time
    - misspell      # documents are read by strangers
    - modernize     # the suggestions of go fix
  settings:
    misspell:
      ignore-rules: [nmae, signins] # a test of hints for misspelt names, and the prefix of operations
    errorlint:
      comparison: false # io.EOF is the end only when it is not wrapped: a wrapped one is damage
    sloglint:
      static-msg: true
    staticcheck:
      checks: [all, "-ST1000", "-ST1003", "-QF*"] # quick fixes are matters of taste
    errcheck:
      exclude-functions:
        - (io.Closer).Close
        - (*os.File).Close
        - (*os.Root).Close
        - (net.Conn).Close
        - (net.Listener).Close
        - (*net.TCPConn).Close
        - (*net.TCPListener).Close
        - (*io.PipeReader).Close
        - (*io.PipeWriter).Close
        - (io.ReadCloser).Close
        - golang.org/x/sys/unix.Close
        - (*github.com/mcpraft/mcpraft/wal.OpenSegment).Close
        - (*net/http.Server).Close
        - (*github.com/cockroachdb/pebble/v2.Batch).Close
        # These change their receiver and return it.
        - (*github.com/mcpraft/mcpraft/internal/fault.Error).WithDetail
        - (*github.com/mcpraft/mcpraft/internal/fault.Error).WithHint
        - (*github.com/mcpraft/mcpraft/internal/fault.Error).WithReason
        - (*github.com/mcpraft/mcpraft/internal/fault.Error).WithStep
        - (*github.com/mcpraft/mcpraft/internal/fault.Error).WithFields
        - (*github.com/mcpraft/mcpraft/internal/fault.Error).AtField
        - (*github.com/mcpraft/mcpraft/internal/net/frame.Conn).Close
        - os.Remove
        - (*net/http.ResponseController).Flush
        - (*net/http.ResponseController).SetWriteDeadline
        - fmt.Fprint
        - fmt.Fprintf
        - fmt.Fprintln
issues:
  max-issues-per-linter: 0
  max-same-issues: 0
run:
  allow-parallel-runners: true # each checkout can run make check
