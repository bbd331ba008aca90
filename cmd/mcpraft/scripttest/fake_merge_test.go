package scripttest

import (
	"bytes"
	"encoding/json"
	"io"
	"net/http"

	"github.com/mcpraft/mcpraft/server/adminapi"
)

// mergedInto returns the handler of a PATCH, which merges the patch into the body that stored returns and calls put.
func mergedInto(stored func(name string) any, put fakeHandler) fakeHandler {
	return func(r *http.Request) (any, error) {
		patch, err := io.ReadAll(r.Body)
		if err != nil {
			return nil, err
		}
		document, err := json.Marshal(stored(r.PathValue("name")))
		if err != nil {
			return nil, err
		}
		merged, err := adminapi.MergePatch(patch).Apply(document)
		if err != nil {
			return nil, err
		}
		r.Body = io.NopCloser(bytes.NewReader(merged))
		return put(r)
	}
}
