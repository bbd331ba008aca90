package raftnode

import (
	"path/filepath"
	"testing"
	"time"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/raftnode/peer"
)

func TestRevokedNodeNeedsANewCertificate(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c := form(t, nil)
		defer c.closeAll()
		leader, gone := c.leader(), c.follower()
		call := func(from, to *host) error {
			_, err := opReport.Call(t.Context(), from.node.port, to.name, reportRequest{})
			return err
		}
		c.eventually("the version allows it", func() bool { return leader.node.ClusterVersion() >= fsm.MinVersion })
		c.eventually("connections are open", func() bool { return call(gone, leader) == nil && call(leader, gone) == nil })
		if err := leader.node.proposeInternal(t.Context(), 0, &fsm.RevokeNode{Node: gone.name, Cutoff: record.LogTimeAt(time.Now())}); err != nil {
			t.Fatal(err)
		}
		rejected := func() bool {
			return peer.ReasonOf(call(gone, leader)) == peer.ReasonCertRevoked && peer.ReasonOf(call(leader, gone)) == peer.ReasonCertRevoked
		}
		c.eventually("both directions are rejected", rejected)
		leader.close()
		leader.start(3, three...)
		c.eventually("the revocation survives a restart", rejected)

		gone.close()
		time.Sleep(5*time.Minute + time.Second) // certificates are backdated
		gone.start(3, three...)
		c.ready(gone.name)
	})
}

func TestOnlyTheRevokedNodeConsidersItselfRemoved(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c := form(t, nil)
		defer c.closeAll()
		leader, gone := c.leader(), c.follower()
		c.eventually("the version allows it", func() bool { return leader.node.ClusterVersion() >= fsm.MinVersion })
		gone.sever()
		err := leader.node.Remove(t.Context(), gone.name)
		if err == nil {
			err = leader.node.proposeInternal(t.Context(), 0, &fsm.RevokeNode{Node: gone.name, Cutoff: record.LogTimeAt(time.Now())})
		}
		if err != nil {
			t.Fatal(err)
		}
		time.Sleep(time.Second) // the other member applies the revocation
		gone.heal()
		c.eventually("the revoked node learns of it", gone.node.Removed)
		_, _ = opReport.Call(t.Context(), leader.node.port, gone.name, reportRequest{})
		if leader.node.wasRevoked() {
			t.Error("a member takes its own rejection for a revocation")
		}
	})
}

func TestExpiringCertificateRaisesAnAlarmUntilItIsRenewed(t *testing.T) {
	dir := t.TempDir()
	file := func(name string) string { return filepath.Join(dir, name) }
	bubble(t, func(t *testing.T) {
		c := newCluster(t, nil)
		defer c.closeAll()
		issue := func(validity time.Duration) {
			pair, err := c.ca.Issue("n1", nil, validity)
			if err == nil {
				err = pair.Write(file("crt"), file("key"), true)
			}
			if err != nil {
				t.Fatal(err)
			}
		}
		issue(time.Minute)
		if err := c.ca.Pair().Write(file("ca"), file("ca.key"), false); err != nil {
			t.Fatal(err)
		}
		credentials, err := peer.LoadCredentials(file("crt"), file("key"), file("ca"))
		if err != nil {
			t.Fatal(err)
		}
		c.tune = func(c *Config) { c.Credentials = credentials }
		h := c.host("n1")
		h.start(1)
		alarm := func() bool { return raised(h.node.Status().Alarms, AlarmCertificate) }
		c.eventually("the alarm is raised", alarm)
		issue(24 * time.Hour)
		time.Sleep(certificateInterval)
		c.eventually("a fresh, short-lived certificate clears it", func() bool { return !alarm() })
	})
}
