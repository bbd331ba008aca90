package policy

import (
	"encoding/json"
	"net/http"
	"path"
	"slices"
)

// fitsREST reports whether a REST API can follow the plan. It sends neither progress nor requests for
// input, and the gateway rejects its mistyped arguments.
func (p *plan) fitsREST() bool {
	null := p.full.name != "" && p.full.value == nil
	return p.rounds == rounds{} && !slices.Contains(p.planted, progressCard) && !p.full.mistyped && !null && !p.plans(holdsReplica)
}

// operations returns the tools of the upstream as the operations of a REST API.
func (s *scenario) operations() (list []json.RawMessage) {
	method := http.MethodPost
	if s.cached {
		method = http.MethodGet
	}
	arguments := object{
		s.member: object{"in": "query", "schema": object{"type": "string"}},
		"full":   object{"in": "query", "schema": object{"type": "boolean"}},
	}
	for _, name := range []string{"work", "probe", "slow"} {
		list = append(list, []byte(encode(object{"name": name, "request": method + " /" + name, "arguments": arguments})))
	}
	return list
}

// serveREST responds to the request of an operation.
func (x *exchange) serveREST() {
	query := x.r.URL.Query()
	x.Method, x.Params.Name, x.Params.Arguments = "tools/call", path.Base(x.r.URL.Path), object{x.member: query.Get(x.member)}
	if query.Has("full") {
		x.Params.Arguments["full"] = query.Get("full") == "true"
	}
	switch {
	case x.account.personal && query.Get("key") != validKey:
		x.fail(http.StatusUnauthorized, "invalid API key")
	case x.Params.Name != "work":
		x.callTool()
	default:
		x.finishREST(x.start())
	}
}

func (x *exchange) finishREST(r *run) {
	switch s, ok := r.await(x.r.Context(), 0); {
	case !ok:
		x.cancelRun(r)
	case s.drop && r.ending == httpError:
		http.Error(x.w, http.StatusText(r.httpStatus), r.httpStatus)
	case s.drop:
		writeJSON(x.w, http.StatusInternalServerError, x.drop(r))
	case r.ending == success:
		writeJSON(x.w, http.StatusOK, s.response)
	case r.ending == toolError:
		writeJSON(x.w, http.StatusNotFound, s.response)
	default:
		writeJSON(x.w, http.StatusServiceUnavailable, s.response)
	}
}
