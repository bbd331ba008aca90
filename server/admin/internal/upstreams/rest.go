package upstreams

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"strings"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/rest"
	"github.com/mcpraft/mcpraft/internal/text/strictjson"
	"github.com/mcpraft/mcpraft/raftnode"
	"github.com/mcpraft/mcpraft/server/admin/internal/objects"
	"github.com/mcpraft/mcpraft/server/admin/internal/operation"
	"github.com/mcpraft/mcpraft/server/adminapi"
	"github.com/mcpraft/mcpraft/server/upstreams/upstream"
)

// encodeOperations validates specs and returns their stored form, which does not depend on their order
// or layout.
func encodeOperations(specs []json.RawMessage, reserved rest.Reserved) ([]byte, error) {
	if len(specs) > record.MaxOperations {
		return nil, fault.New(fault.TooLarge, "invalid operations: found %d, the limit is %d", len(specs), record.MaxOperations).
			WithHint("divide them among several upstreams")
	}
	operations, stored := make([]rest.Operation, len(specs)), make([]record.Operation, len(specs))
	for i, spec := range specs {
		o := &operations[i]
		if err := strictjson.DecodeBytes(spec, o); err != nil {
			return nil, operationError(i, err)
		}
		for name, argument := range o.Arguments {
			argument.Schema, argument.Value = strictjson.Sorted(argument.Schema), strictjson.Sorted(argument.Value)
			o.Arguments[name] = argument
		}
		canonical, _ := strictjson.Marshal(o) // it was just decoded
		stored[i] = record.Operation{Name: o.Name, Spec: canonical}
	}
	return record.EncodeOperations(stored), rest.Validate(operations, reserved)
}

// operationError omits the position in err, which refers to no text that the user has written.
func operationError(index int, err error) error {
	field, problem := fmt.Sprintf("operations[%d]", index), err.Error()
	if e, ok := errors.AsType[*strictjson.Error](err); ok {
		field, problem = field+strings.ReplaceAll(e.Path, "/", "."), e.Problem
	}
	return fault.InvalidField(field, "%s", problem)
}

// storedOperations returns the operations of u in their API form.
func storedOperations(view *fsm.View, u *record.Upstream) (specs []json.RawMessage, err error) {
	list, err := view.Operations(0, u)
	for _, o := range list {
		specs = append(specs, o.Spec)
	}
	return specs, err
}

// requestedOperations returns the encoded operations that r gives to u. It also checks retained
// operations, because they can collide with a new credential.
func requestedOperations(ctx context.Context, c *operation.Call, r *adminapi.PutUpstreamRequest, u *record.Upstream) ([]byte, error) {
	specs := r.Operations
	if len(specs) == 0 && r.OperationsDigest == "" {
		return nil, nil
	}
	view, _, err := c.View(ctx, adminapi.ReadOptions{}, adminapi.Linearizable)
	if err != nil {
		return nil, err
	}
	defer view.Close()
	if specs == nil {
		if specs, err = retainedOperations(view, r); err != nil {
			return nil, err
		}
	}
	if u.Disabled { // a credential that has changed must not prevent an emergency action
		return encodeOperations(specs, rest.Reserved{})
	}
	credential, err := operation.Optional(view.Credential(0, u.Credential))
	if err != nil {
		return nil, err
	}
	fixed, err := fixedHeaderNames(view, u)
	if err != nil {
		return nil, err
	}
	return encodeOperations(specs, upstream.ReservedParameters(u, strings.Join(append(fixed, credential.SentIn()), ",")))
}

func retainedOperations(view *fsm.View, r *adminapi.PutUpstreamRequest) ([]json.RawMessage, error) {
	old, err := operation.Optional(view.Upstream(0, r.Alias))
	if err != nil {
		return nil, err
	}
	if old.Operations.Digest != r.OperationsDigest {
		return nil, fault.New(fault.Precondition, "operations_digest does not match the operations of upstream %s", r.Alias).
			WithHint("read the upstream again, or send its operations")
	}
	return storedOperations(view, &old)
}

// retainsOperations reports whether r leaves the operations of old as they are.
func retainsOperations(r *adminapi.PutUpstreamRequest, old *record.Upstream) bool {
	if r.Operations == nil {
		return r.OperationsDigest == old.Operations.Digest
	}
	encoded, err := encodeOperations(r.Operations, rest.Reserved{})
	return err == nil && record.OperationSetOf(encoded) == old.Operations
}

// writeUpstream proposes put with its lock file, or with its operations unless the upstream already has them.
func writeUpstream(ctx context.Context, c *operation.Call, o adminapi.WriteOptions, r any, put *fsm.PutUpstream) (receipt adminapi.Receipt, info adminapi.Info, err error) {
	if err := omitStoredOperations(ctx, c, put); err != nil {
		return receipt, info, err
	}
	staged := operation.Staging{Propose: func(command fsm.Command) error {
		_, err := c.Replica.Propose(ctx, raftnode.Request{Actor: c.Caller.Principal, RequestID: c.RequestID, Command: command})
		return err
	}}
	if objects.PlanOf(c) == nil { // a plan is staged as a whole
		large := &put.Operations
		if put.Lock != nil {
			large = &put.Lock
		}
		*large, err = staged.Store(*large)
		put.Staged, put.Pages = staged.Id, staged.Pages
	}
	if err == nil {
		receipt, info, err = objects.WriteIfChanged(ctx, c, o, r, put)
	}
	if info.Replayed || err != nil && fault.Of(err) != fault.OutcomeUnknown {
		staged.Discard()
	}
	return receipt, info, err
}

func omitStoredOperations(ctx context.Context, c *operation.Call, put *fsm.PutUpstream) error {
	if put.Operations == nil {
		return nil
	}
	view, _, err := c.View(ctx, adminapi.ReadOptions{}, adminapi.Linearizable)
	if err != nil {
		return err
	}
	defer view.Close()
	old, err := operation.Optional(view.Upstream(0, put.Upstream.Alias))
	if old.Operations == put.Upstream.Operations {
		put.Operations = nil
	}
	return err
}

// withOperations adds the operations to the document of a stored upstream.
func withOperations(view *fsm.View, o *objects.Stored) (_ *objects.Stored, err error) {
	u := objects.RecordOf[record.Upstream](o)
	if u.Operations.Digest == "" {
		return o, nil
	}
	spec := upstreamDocument(u).(adminapi.UpstreamDocument)
	spec.Operations, err = storedOperations(view, u)
	return objects.NewStored(o.Name, o.Revision, spec, u), err
}
