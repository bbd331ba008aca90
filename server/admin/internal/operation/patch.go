package operation

import (
	"context"
	"encoding/json"
	"errors"
	"mime"
	"reflect"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/text/strictjson"
	"github.com/mcpraft/mcpraft/server/adminapi"
	"github.com/mcpraft/mcpraft/server/base/arguments"
)

// A BodyReader returns the body with which the request r would store its object unchanged, and the object's revision.
type BodyReader func(view *fsm.View, r Request) (body any, revision uint64, err error)

// Patchable lets the requests of rt have a merge patch in place of their body. adminapi.Op.CanPatch must list rt.
func (rt *Route) Patchable(stored BodyReader) *Route {
	rt.storedBody = stored
	return rt
}

// mergePatch replaces the body of r with the patched object, and requires the revision that it has read.
func (c *Call) mergePatch(ctx context.Context, r Request, options *adminapi.WriteOptions) error {
	if c.Route.storedBody == nil {
		return fault.New(fault.Invalid, "%s does not accept a patch", c.Route.Op.Name).WithHint("send the whole object")
	}
	var members map[string]json.RawMessage
	if err := DecodeJSON([]byte(options.Patch), &members); err != nil {
		return fault.As(err).
			WithHint(`send only the fields to change, as in {"disabled": true}; null resets a field`)
	}
	view, _, err := c.View(ctx, adminapi.ReadOptions{}, adminapi.Linearizable)
	if err != nil {
		return err
	}
	defer view.Close()
	stored, revision, err := c.Route.storedBody(view, r)
	if err != nil {
		return err
	}
	document, err := json.Marshal(stored)
	if err != nil {
		return err
	}
	merged, err := options.Patch.Apply(document)
	if err != nil {
		return err
	}
	if options.IfMatch == 0 {
		options.IfMatch = revision
	}
	return replaceBody(r, merged)
}

// replaceBody decodes a JSON document into the emptied body of r.
func replaceBody(r Request, document []byte) error {
	declared := arguments.Of(r)
	for _, index := range declared.BodyParts {
		part := reflect.ValueOf(r).Elem().FieldByIndex(index)
		if part.Kind() == reflect.Interface {
			part = part.Elem().Elem()
		}
		part.SetZero()
	}
	err := strictjson.DecodeBytes(document, declared.BodyOf(r))
	if e, ok := errors.AsType[*strictjson.Error](err); ok { // its position is not in the client's text
		return fault.New(fault.Invalid, "invalid patch at %s: %s", e.Path, e.Problem).
			WithDetail("path", e.Path).WithFields(invalidJSON(e))
	}
	return err
}

// mergePatch returns the body of a PATCH request.
func (a *Args) mergePatch(limit int64) adminapi.MergePatch {
	a.body = true
	data, err := a.readBody(limit)
	a.fail(err)
	if len(data) == 0 {
		return "{}"
	}
	content := a.R.Header.Get("Content-Type")
	media, _, _ := mime.ParseMediaType(content) // an invalid type is unsupported
	if media != adminapi.MergePatchType && media != "application/json" {
		a.fail(fault.New(fault.UnsupportedFormat, "unsupported Content-Type %q: must be %s", content, adminapi.MergePatchType).
			WithHint("send Content-Type: %s", adminapi.MergePatchType))
	}
	return adminapi.MergePatch(data)
}
