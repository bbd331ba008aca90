// Package membership lists the members of the cluster for the admin API, and drains a node before its
// removal. Call [New].
package membership

import (
	"context"

	"github.com/mcpraft/mcpraft/raftnode"
	"github.com/mcpraft/mcpraft/server/adminapi"
)

// Members returns all members with their current status.
func (m *Membership) Members(ctx context.Context) ([]adminapi.Member, error) {
	return membersOf(m.Node.Members(ctx))
}

// Known returns the members as this node's replica records them.
func (m *Membership) Known() ([]adminapi.Member, error) { return membersOf(m.Membership()) }

func membersOf(statuses []raftnode.MemberStatus, err error) ([]adminapi.Member, error) {
	if err != nil {
		return nil, err
	}
	list := make([]adminapi.Member, 0, len(statuses))
	for _, s := range statuses {
		list = append(list, memberOf(&s))
	}
	return list, nil
}

func memberOf(s *raftnode.MemberStatus) adminapi.Member {
	m := adminapi.Member{
		Node:      s.Node,
		Disk:      s.Disk.String(),
		Voter:     s.Voter,
		Leader:    s.Leader,
		Replica:   s.Replica,
		Former:    s.Former,
		PeerAddr:  s.Record.PeerAddr,
		AdminAddr: s.Record.AdminAddr,
		MCPAddr:   s.Record.MCPAddr,
		Commands:  s.Record.Commands,
		Runners:   s.Record.Runners,
		Binary:    s.Record.Binary,
		Supports:  s.Record.Supports,
		Reachable: s.Reachable,
		Problem:   s.Err,
		Hint:      s.Hint,
		DataLost:  s.DataLost,
		Serving:   s.Serving,
		Applied:   s.Applied,
		LastLog:   s.LastIndex,
		Alarms:    AlarmTexts(s.Alarms),
	}
	if s.Record.Started != 0 {
		m.Started = adminapi.TimeOf(s.Record.Started.Time())
	}
	switch {
	case !s.Process.IsZero():
		m.Process = s.Process.String()
	case !s.Record.Process.IsZero():
		m.Process = s.Record.Process.String()
	}
	return m
}

// AlarmTexts returns alarms in the form of the admin API.
func AlarmTexts(alarms []raftnode.Alarm) []string {
	var list []string
	for _, a := range alarms {
		list = append(list, a.Name+": "+a.Message)
	}
	return list
}
