package adminapi

import (
	"context"
	"io"
	"strconv"

	"github.com/mcpraft/mcpraft/fsm/record"
)

// MaxProfileSeconds is the maximum duration of a CPU profile.
const MaxProfileSeconds = 20

// DebugRequest reads one kind of diagnostic data from a node. It requires neither a leader nor
// readable state.
type DebugRequest struct {
	OfNode
	ReadOptions
	Part    string `cbor:"10,keyasint" path:"part" enum:"config,cpu,goroutines,heap,metrics,pools,process,stacks,workers"`
	Seconds uint64 `cbor:"11,keyasint,omitempty" query:"seconds" schema:"minimum=1 maximum=20 default=5"` // duration of a cpu profile, 1 to MaxProfileSeconds; 0 means 5
}

// A DebugPart is the response to [DebugRequest]. Over plain HTTP, the response body is the content
// itself.
type DebugPart struct {
	Type string `cbor:"10,keyasint"` // media type
	Gzip []byte `cbor:"11,keyasint"` // the gzip-compressed content
}

func (r *DebugRequest) About() Resource {
	return Resource{Kind: record.PatternCluster, Names: []string{r.Part}}
}

// Debug returns one kind of diagnostic data from a node.
func (c *Client) Debug(ctx context.Context, r *DebugRequest) (text []byte, err error) {
	ctx, cancel := context.WithTimeout(ctx, c.timeout)
	defer cancel()
	err = c.long(ctx, OpDebug, r.Part, queryOf(r), nil, func(_ Info, body io.Reader) error {
		text, err = io.ReadAll(io.LimitReader(body, maxDebugBytes+1))
		if err == nil && len(text) > maxDebugBytes {
			text = append(text[:maxDebugBytes], "\n(truncated: larger than "+strconv.Itoa(maxDebugBytes)+" bytes)\n"...)
		}
		return err
	})
	return text, err
}

// maxDebugBytes is the size at which the client truncates diagnostic data.
const maxDebugBytes = 64 << 20
