package server

import (
	"context"
	"slices"
	"time"

	"github.com/mcpraft/mcpraft/server/admin/denials"
	"github.com/mcpraft/mcpraft/server/adminapi"
	"github.com/mcpraft/mcpraft/server/observability/nodemetrics"
	"github.com/mcpraft/mcpraft/server/observability/problems"

	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/raftnode/peer"
	"github.com/mcpraft/mcpraft/raftnode/peerop"
	"github.com/mcpraft/mcpraft/server/calls/frontend"
	"github.com/mcpraft/mcpraft/server/operations/certexpiry"
	"github.com/mcpraft/mcpraft/server/upstreams/upstream"
)

// opOperation runs a node-local admin API operation on another node (docs/format/peer.md).
var opOperation = peer.Op[operationRequest, operationResponse](peerop.AdminOperation)

// opFailing returns the upstreams that are failing on a node.
var opFailing = peer.Op[struct{}, map[string]string](peerop.FailingUpstreams)

// opLastResponses returns when a node last received a response from each upstream.
var opLastResponses = peer.Op[struct{}, upstream.Responses](peerop.LastResponses)

// An operationRequest holds an operation's name and its request, encoded as on an admin API stream.
type operationRequest struct {
	Operation string `cbor:"1,keyasint"`
	Request   []byte `cbor:"2,keyasint"`
}

// An operationResponse holds the response, encoded as on an admin API stream.
type operationResponse struct {
	Answer []byte `cbor:"1,keyasint"`
}

func (s *Server) executeOperation(ctx context.Context, _ peer.From, q operationRequest) (operationResponse, error) {
	answer, err := s.api.Answer(ctx, q.Operation, q.Request)
	return operationResponse{answer}, err
}

// nodes implements admin.Nodes.
type nodes struct {
	s *Server
	*denials.Log
	*nodemetrics.Reader
	nodeConfigs
	certificates  nodeQuery[certexpiry.Report]
	failing       nodeQuery[map[string]string]
	lastResponses nodeQuery[upstream.Responses]
	flushUsage    nodeQuery[bool]
	outcomes      func(ctx context.Context, node string, aliases []string) (problems.Report, error)
}

// serveNodes serves the queries of the admin API to the other nodes.
func (s *Server) serveNodes() nodes {
	return nodes{
		s, denials.NewLog(s.node, s.access), nodemetrics.NewReader(s.node, s.nodeStats), s.nodeConfigs(),
		serveQuery(s, opCertificates, s.certificates.CheckFiles), serveQuery(s, opFailing, s.upstreams.Failing),
		s.serveLastResponses(), serveQuery(s, opFlushUsage, s.flushUsage), s.serveOutcomes(),
	}
}

func (n nodes) Certificates(ctx context.Context, node string) (certexpiry.Report, error) {
	return n.certificates(ctx, node)
}

func (n nodes) Failing(ctx context.Context, node string) (map[string]string, error) {
	return n.failing(ctx, node)
}

func (n nodes) LastResponses(ctx context.Context, node string) (upstream.Responses, error) {
	return n.lastResponses(ctx, node)
}

func (n nodes) FlushUsage(ctx context.Context, node string) (bool, error) {
	return n.flushUsage(ctx, node)
}

func (n nodes) Outcomes(ctx context.Context, node string, aliases []string) (problems.Report, error) {
	return n.outcomes(ctx, node, aliases)
}

func (n nodes) GuardrailCounts(ctx context.Context, node string) ([]adminapi.GuardrailCounts, error) {
	return n.s.guardrailCounts(ctx, node)
}

func (n nodes) Refresh(ctx context.Context, alias string) (failure string, err error) {
	return n.s.refreshUpstream(ctx, alias)
}

func (n nodes) Ask(ctx context.Context, node, operation string, request []byte) ([]byte, error) {
	told, err := opOperation.Call(ctx, n.s.node, node, operationRequest{operation, request})
	if fault.Of(err) == fault.Unsupported {
		err = fault.New(fault.Unsupported, "%s runs an older release that does not serve %s to other nodes", node, operation).
			WithHint("connect to that node's admin port directly, or upgrade the node")
	}
	return told.Answer, err
}

// A nodeQuery runs an operation without arguments on any node, including this node.
type nodeQuery[T any] = func(ctx context.Context, node string) (T, error)

// serveQuery makes local available to the other nodes as op.
func serveQuery[T any](s *Server, op peer.Op[struct{}, T], local func(context.Context) T) nodeQuery[T] {
	s.node.Handle(op.ServedBy(func(ctx context.Context, _ peer.From, _ struct{}) (T, error) { return local(ctx), nil }))
	return func(ctx context.Context, node string) (T, error) {
		if node == s.c.Node.Node {
			return local(ctx), nil
		}
		return op.Call(ctx, s.node, node, struct{}{})
	}
}

// serveLastResponses serves opLastResponses. A node that does not respond can have observed failures until
// it was disconnected.
func (s *Server) serveLastResponses() nodeQuery[upstream.Responses] {
	query := serveQuery(s, opLastResponses, s.upstreams.LastResponses)
	return func(ctx context.Context, node string) (upstream.Responses, error) {
		r, err := query(ctx, node)
		if err == nil {
			return r, nil
		}
		r.Since = time.Now().UnixMilli()
		for _, p := range s.node.Status().Peers {
			if p.Node == node && !p.Connected && !p.Since.IsZero() {
				r.Since = p.Since.UnixMilli()
			}
		}
		return r, err
	}
}

// opCertificates returns a node's report on its certificate files (docs/format/peer.md).
var opCertificates = peer.Op[struct{}, certexpiry.Report](peerop.Certificates)

// opPosted forwards an HTTP+SSE message to the node that holds the client's stream
// (docs/format/peer.md).
var opPosted = peer.Op[frontend.Posted, struct{}](peerop.Posted)

const postedTimeout = 5 * time.Second

func (s *dataPlane) forwardPosted(ctx context.Context, node string, p frontend.Posted) error {
	if status := s.node.Status(); !slices.Contains(status.Voters, node) && !slices.Contains(status.Replicas, node) {
		return frontend.ErrNoStream()
	}
	_, err := opPosted.Call(ctx, s.largeCalls, node, p)
	switch fault.Of(err) {
	case 0, fault.NotFound, fault.Overloaded, fault.TooLarge:
		return err
	default:
		return fault.New(fault.OutcomeUnknown, "node %s, which holds this session's stream, did not respond: %v", node, err).
			WithHint("if the stream has ended, open a new stream; the message may have been processed")
	}
}

func (s *dataPlane) takePosted(ctx context.Context, _ peer.From, p frontend.Posted) (struct{}, error) {
	ctx, cancel := context.WithTimeout(ctx, postedTimeout)
	defer cancel()
	return struct{}{}, s.front.DeliverForwarded(ctx, p)
}
