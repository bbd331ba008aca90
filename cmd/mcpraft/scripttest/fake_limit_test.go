package scripttest

import (
	"encoding/json"
	"net/http"

	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/server/adminapi"
)

// fakeLimits adds the routes of limits. Alice has used all but one call of each.
func (f *fakeCluster) fakeLimits(handle func(string, bool, fakeHandler)) {
	find := func(r *http.Request) (adminapi.Limit, error) {
		l, exists := f.limits[r.PathValue("name")]
		if !exists {
			return l, fault.New(fault.NotFound, "limit %q does not exist", r.PathValue("name"))
		}
		return l, nil
	}
	put := func(r *http.Request) (any, error) {
		name := r.PathValue("name")
		old, exists := f.limits[name]
		if err := match(r, "limit "+name, exists, old.Revision); err != nil {
			return nil, err
		}
		var spec adminapi.LimitSpec
		if err := json.NewDecoder(r.Body).Decode(&spec); err != nil {
			return nil, err
		}
		l, err := spec.Record(name)
		if err == nil {
			err = l.Validate()
		}
		if err != nil {
			return nil, err
		}
		f.index++
		shown := adminapi.LimitOf(&l)
		shown.Updated, shown.Revision = fakeTime, f.index
		if l.Limit == 0 {
			shown.Notes = []string{"a limit of 0 closes everything to everybody"}
		}
		f.limits[name] = shown
		return f.receipt(), nil
	}
	handle("PUT /v1/limits/{name}", true, put)
	handle("PATCH /v1/limits/{name}", true, mergedInto(func(name string) any { return f.limits[name].LimitSpec }, put))
	handle("GET /v1/limits", false, func(*http.Request) (any, error) {
		page := adminapi.Page[adminapi.Limit]{Items: []adminapi.Limit{}}
		for _, name := range sortedNames(f.limits) {
			page.Items = append(page.Items, f.limits[name])
		}
		return page, nil
	})
	handle("GET /v1/limits/{name}", false, func(r *http.Request) (any, error) { return find(r) })
	handle("GET /v1/limits/{name}/usage", false, func(r *http.Request) (any, error) {
		l, err := find(r)
		return adminapi.Page[adminapi.LimitUse]{Items: []adminapi.LimitUse{{Of: []string{"user:corp#alice"}, Used: l.Limit - 1, Left: 1, Reset: 31_000}}}, err
	})
	handle("DELETE /v1/limits/{name}", true, func(r *http.Request) (any, error) {
		if _, err := find(r); err != nil {
			return nil, err
		}
		f.index++
		delete(f.limits, r.PathValue("name"))
		return f.receipt(), nil
	})
}
