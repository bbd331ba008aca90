package operation

import (
	"context"
	"log/slog"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/storage/seal"
	"github.com/mcpraft/mcpraft/internal/trace"
	"github.com/mcpraft/mcpraft/server/adminapi"
	"github.com/mcpraft/mcpraft/server/identity/auth"
	"github.com/mcpraft/mcpraft/server/observability/logbuffer"
	"github.com/mcpraft/mcpraft/server/upstreams/credential"
)

// Config holds the options of the admin API. The core and all topics share it.
type Config struct {
	Node              string                // name of this node
	PublicURL         string                // the URL at which clients reach the MCP listener, or ""
	SignInURL         string                // the URL of the gateway as an authorization server, or ""
	HasConsoleURL     bool                  // links to approvals use a configured URL
	Laptop            bool                  // the node belongs to one user, who holds its bootstrap token
	RegistryNamespace string                // precedes the names of listings in the Registry API
	Proxies           auth.Proxies          // proxies trusted to report the client's address
	Assertions        credential.Assertions // the token files that credentials can refer to

	Issuers     map[string]string  // IDs of the trusted issuers, by configured name
	OpenIssuers []string           // IDs of the issuers that the subject anyone does not include
	SCIMGroups  map[string]string  // the setting scim.groups of each issuer that uses SCIM, by ID
	Binder      auth.Binder        // completes callers as authentication does
	Standing    []record.Principal // holders of the tokens in the node's configuration; administrators regardless of the rules

	// SnapshotKeys returns the cipher and the keys for a snapshot, or an error if nobody could open the
	// result. It is nil if the node is not encrypted.
	SnapshotKeys func(context.Context) (seal.Policy, error)

	Directory Directory            // nil if this node has no state directory
	Log       *logbuffer.Lines     // this node's recent log lines; nil if they are not retained
	Tracer    *trace.Tracer        // nil disables tracing
	Registry  *prometheus.Registry // source of /metrics; nil means a new registry
	Logger    *slog.Logger         // nil means discard
}

// A Directory provides this node's copy of the state directory.
type Directory interface {
	// Agreed returns the documents and their keyed hash if a majority of voters have the same
	// content now, and an error otherwise.
	Agreed(ctx context.Context) (documents []adminapi.Document, hash []byte, err error)
}
