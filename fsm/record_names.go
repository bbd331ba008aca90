package fsm

import (
	"slices"

	"github.com/mcpraft/mcpraft/fsm/record"
)

// RecordsOf is like ObjectsOf, but also names the steps of a plan and the records that are not
// configuration. It omits routine changes, such as token refreshes and expirations. For
// ApplyChanges, staged holds the data of the plan's StageChanges commands.
func RecordsOf(c Command, staged []byte) (ids []record.ObjectID) {
	add := func(kind, name string) { ids = append(ids, record.ObjectID{Kind: kind, Name: name}) }
	switch c := c.(type) {
	case *ApplyChanges:
		var plan Plan
		if record.Decode(slices.Concat(staged, c.Tail), &plan) != nil {
			return nil
		}
		for i := range plan.Steps {
			if step, err := plan.Steps[i].Command(); err == nil {
				ids = append(ids, RecordsOf(step, nil)...)
			}
		}
	case *HideTools:
		for _, pattern := range c.Of {
			add(record.KindHiddenTools, pattern)
		}
	case *ReviewItems:
		add(nameReview, reviewName(&c.Review))
	case *PutTaint:
		add(nameTaint, c.Name+" "+taintName(c.Key))
	case *DropTaints:
		for i := 0; !c.Expired && i < len(c.Keys); i++ {
			add(nameTaint, taintName(c.Keys[i]))
		}
	case *PutConnection:
		add(nameConnection, connectionName(c.Connection.Key))
	case *RemoveConnections:
		for _, at := range c.Connections {
			add(nameConnection, connectionName(at.Key))
		}
	case *RevokeNode:
		add(nameRevokedNode, c.Node)
	case *SignOutUser:
		add(nameUser, c.User.String())
	case *ReleaseAddress:
		add(nameUser, c.From.String())
	case *DecideApproval:
		add(nameApproval, c.ID.String())
	case *UseApproval:
		add(nameApproval, c.ID.String())
	case *ReturnApproval:
		add(nameApproval, c.ID.String())
	default:
		ids, _ = ObjectsOf(c)
	}
	return ids
}

func ofUser(p record.Principal) string { return "of " + record.UserOf(p).String() }

func reviewName(r *record.Review) string { return "of upstream " + r.Alias }

// sessionName omits the session ID, which is a secret.
func sessionName(s *record.Session) string {
	return ofUser(s.Principal) + " from " + s.Created.Time().Format("2006-01-02T15:04:05.000Z07:00")
}

func taintName(k record.TaintKey) string {
	if k.Client == "" {
		return ofUser(k.User)
	}
	return ofUser(k.User) + " at client " + k.Client
}

func connectionName(k record.ConnectionKey) string {
	switch {
	case k.Credential == record.IssuerCredential:
		return ofUser(k.User) + " to the identity provider"
	case k.User == record.Principal{}:
		return "of all users to " + k.Credential
	}
	return ofUser(k.User) + " to " + k.Credential
}

func approvalName(a *record.Approval) string {
	return a.ID.String() + " " + ofUser(a.Requester.Principal) + " for " + a.Resource().String()
}
