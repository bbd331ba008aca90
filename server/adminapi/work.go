package adminapi

import (
	"context"
	"encoding/json"
	"errors"
	"io"

	"github.com/mcpraft/mcpraft/internal/fault"
)

// WorkType is the media type of the response to a long-running operation. Each line is a [WorkLine]
// in JSON. The last line has a result or an error. A response without such a line was truncated.
const WorkType = "application/x-ndjson"

// A WorkLine is one line of the response to a long-running operation. A line with Bytes is sent every
// 2 s. The last line has Result or Error.
type WorkLine struct {
	Bytes  *int64          `json:"bytes,omitempty"`  // bytes of state processed so far
	Step   string          `json:"step,omitempty"`   // with Bytes, describes the progress for people; most operations omit it
	Result json.RawMessage `json:"result,omitempty"` // set in the last line on success
	Error  *Error          `json:"error,omitempty"`  // set in the last line on failure
}

// A Progress function receives the number of bytes of state processed so far. It runs on the
// goroutine that waits for the response. A nil Progress disables reporting.
type Progress func(bytes int64)

// A StepProgress function is like a Progress, for an operation that describes its progress in words.
type StepProgress func(step string)

// work is like watchWork, for an operation that counts bytes.
func work[T any](ctx context.Context, c *Client, op Op, name string, body any, progress Progress) (T, error) {
	return watchWork[T](ctx, c, op, name, body, func(line WorkLine) {
		if line.Bytes != nil && progress != nil {
			progress(*line.Bytes)
		}
	})
}

func (progress StepProgress) report(line WorkLine) {
	if line.Step != "" && progress != nil {
		progress(line.Step)
	}
}

// watchWork starts a long-running operation on the named object and waits for its result. The only
// timeout is StallTimeout. Canceling ctx aborts the operation.
func watchWork[T any](ctx context.Context, c *Client, op Op, name string, body any, report func(WorkLine)) (result T, err error) {
	var data []byte
	if body != nil {
		if data, err = json.Marshal(body); err != nil {
			return result, err
		}
	}
	err = c.long(ctx, op, name, nil, data, func(_ Info, answer io.Reader) error {
		line, err := lastLine(answer, report)
		if err != nil {
			return err
		}
		if line.Error != nil {
			return line.Error.fault(fault.Parse(line.Error.Code))
		}
		c.http.reportNames(line.Result)
		return json.Unmarshal(line.Result, &result)
	})
	return result, err
}

// lastLine reads and returns the final line, reporting progress along the way.
func lastLine(r io.Reader, report func(WorkLine)) (WorkLine, error) {
	for dec := json.NewDecoder(r); ; {
		var line WorkLine
		err := dec.Decode(&line)
		switch {
		case errors.Is(err, io.EOF):
			return line, fault.New(fault.Unreachable, "the response ended before the operation finished")
		case err != nil:
			return line, err
		case line.Result != nil || line.Error != nil:
			return line, nil
		}
		report(line)
	}
}
