package server

import (
	"errors"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/server/operations/seed"
)

// A Seed holds the initial settings of a cluster that this node bootstraps.
type Seed struct {
	Sessions record.SessionSettings
	Access   record.AccessSettings
	Audit    record.AuditSettings
	Limits   []record.Limit
	Firewall record.Firewall
}

// Validate reports all errors in s.
func (s *Seed) Validate() error {
	all := []error{s.Sessions.Validate(), s.Access.Validate(), s.Audit.Validate(), s.Firewall.Validate()}
	for i := range s.Limits {
		all = append(all, s.Limits[i].Validate())
	}
	return errors.Join(all...)
}

// seeds returns the initial values in the order in which they are applied. Markers record progress,
// and a cluster receives only the seeds after the last marker that it has. A seed that a release
// adds at the front therefore applies only to new clusters, and a seed added at the end also
// applies to existing clusters.
func (s *Seed) seeds() []seed.Seed {
	var list []seed.Seed
	for _, l := range s.Limits {
		list = append(list, seed.Seed{Mark: "seed/limit/" + l.Name, Command: func(now *fsm.View) (fsm.Command, error) {
			if _, err := now.Limit(0, l.Name); fault.Of(err) != fault.NotFound {
				return nil, err
			}
			return &fsm.PutLimit{Limit: l}, nil
		}})
	}
	return append(list, []seed.Seed{
		{Mark: "seed/firewall", Command: func(now *fsm.View) (fsm.Command, error) {
			f, err := now.Firewall(0)
			if err != nil || f.Revision != 0 || !s.Firewall.Deny && len(s.Firewall.Rules) == 0 {
				return nil, err
			}
			return &fsm.PutFirewall{Firewall: s.Firewall}, nil
		}},
		{Mark: "seed/audit", Command: func(now *fsm.View) (fsm.Command, error) {
			settings, err := now.AuditSettings(0)
			if err != nil || settings.Revision != 0 {
				return nil, err
			}
			return &fsm.PutAuditSettings{Settings: s.Audit}, nil
		}},
		{Mark: "seed/access", Command: func(now *fsm.View) (fsm.Command, error) {
			all, err := now.Access(0)
			if err != nil || all.Settings == s.Access {
				return nil, err
			}
			return &fsm.ChangeAccess{IfRevision: all.Revision, Settings: &s.Access}, nil
		}},
		{Mark: lastMark, Command: func(*fsm.View) (fsm.Command, error) {
			return &fsm.PutSessionSettings{Settings: s.Sessions}, nil
		}},
	}...)
}

// lastMark is the marker of the last seed, which every release has applied.
const lastMark = "seed/settings"

// seeded reports whether the cluster has received all its seeds.
func seeded(now *fsm.View) (bool, error) {
	_, err := now.Claim(lastMark)
	if fault.Of(err) == fault.NotFound {
		return false, nil
	}
	return err == nil, err
}
