package config

import (
	"cmp"
	"maps"
	"slices"
	"strings"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/server/adminapi"
)

// maxSeededLimits is the maximum number of entries in limits.
const maxSeededLimits = 16

// A Limit is an initial rate limit for a cluster that this node bootstraps.
type Limit struct {
	Limit      int      `yaml:"limit" min:"0" max:"1000000000" help:"Number of calls allowed per window. 0: no calls are allowed."`
	Window     Duration `yaml:"window" min:"100ms" max:"31d" help:"Length of the window. Daily windows start at 00:00 UTC."`
	Burst      int      `yaml:"burst" min:"0" max:"1000000000" help:"Size of a token bucket, which refills at a steady rate. 0: use a fixed window, whose calls can all be used in one burst."`
	Per        []string `yaml:"per" help:"Count calls separately for each of these: user, client, tool, server. Empty: one shared count."`
	Subjects   []string `yaml:"subjects" help:"Subjects that the limit applies to, such as group:corp#sales, where corp is an issuer in auth.issuers. Empty: all callers."`
	Resources  []string `yaml:"resources" help:"Resources that the limit applies to, such as server/crm or tool/crm/search_*. Empty: all resources."`
	WhenUnsure string   `yaml:"when_unsure" enum:"allow,refuse" help:"Behavior of a node that cannot reach a leader. allow: allow calls up to the node's share of the limit. refuse: reject calls."`
}

// SeededLimits returns the rate limits that seed a new cluster, sorted by name. Underscores become
// hyphens: crm_user becomes crm-user.
func (c *Config) SeededLimits() (list []record.Limit) {
	for _, name := range slices.Sorted(maps.Keys(c.Limits)) {
		l := c.Limits[name]
		spec := adminapi.LimitSpec{
			Limit: uint64(l.Limit), Window: adminapi.DurationOf(l.Window.Std()), Burst: uint64(l.Burst),
			Per: l.Per, Resources: l.Resources, WhenUnsure: l.WhenUnsure,
		}
		for _, text := range l.Subjects {
			kind, rest, _ := strings.Cut(text, ":")
			issuer, who, named := strings.Cut(rest, "#")
			if i, ok := c.Auth.Issuers[issuer]; ok {
				if text = kind + ":" + cmp.Or(i.ID, i.Issuer); named {
					text += "#" + who
				}
			}
			spec.Subjects = append(spec.Subjects, text)
		}
		made, _ := spec.Record(strings.ReplaceAll(name, "_", "-")) // the enum tag rules out any error
		list = append(list, made)
	}
	return list
}

func (l *loader) checkLimits() {
	if n := len(l.config.Limits); n > maxSeededLimits {
		l.addProblem("limits", "create the remaining limits with mcpraft limits put", "%d rate limits exceed the maximum of %d for a new cluster", n, maxSeededLimits)
	}
	for _, made := range l.config.SeededLimits() {
		if err := made.Validate(); err != nil {
			l.addProblem("limits."+strings.ReplaceAll(made.Name, "-", "_"), "", "%v", err)
		}
	}
}
