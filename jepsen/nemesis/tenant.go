package nemesis

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/jepsen/cluster"
	"github.com/mcpraft/mcpraft/jepsen/workload"
	"github.com/mcpraft/mcpraft/server/adminapi"
)

const (
	// taskRoom is how many more tasks a node can start when the leak of threads begins.
	taskRoom = 300

	stopTimeout = time.Minute      // for the node to stop the process
	stepTimeout = 20 * time.Second // for status to report that, and for the user to recover
)

// An incident is a fault in which the process of one user, the offender, uses up a resource.
type incident struct {
	*Nemesis
	offender   *workload.Tenant
	home       adminapi.Files // of the offender
	node       *cluster.Node  // has that home
	bystanders *workload.Bystanders
}

// fillHome makes one user's process fill the disk of its node.
func (n *Nemesis) fillHome() (*active, error) {
	in, err := n.newIncident()
	if err != nil {
		return nil, err
	}
	pid, err := in.offender.FillHome(n.ctx, n.cluster.DiskSize())
	if err != nil {
		return nil, errors.Join(err, in.close())
	}
	proof := in.awaitStop(pid)
	end := func() error {
		return errors.Join(in.checkRejected(), in.heal(), in.close())
	}
	return in.active("fills its home", proof, end), nil
}

// leakThreads limits the tasks of a node, and makes one user's process there leak threads.
func (n *Nemesis) leakThreads() (*active, error) {
	in, err := n.newIncident()
	if err != nil {
		return nil, err
	}
	tasks := in.node.Tasks()
	deniedBefore, err := tasks.Denied()
	if err != nil {
		return nil, errors.Join(err, in.close())
	}
	limit, err := tasks.Limit(taskRoom)
	if err != nil {
		return nil, errors.Join(err, in.close())
	}
	pid, err := in.offender.LeakThreads(n.ctx, limit)
	if err != nil {
		return nil, errors.Join(err, tasks.Unlimit(), in.close())
	}
	proof := in.awaitStop(pid)
	end := func() error {
		return errors.Join(in.heal(), in.checkNoTaskDenied(deniedBefore), tasks.Unlimit(), in.close())
	}
	return in.active(fmt.Sprintf("leaks threads under a limit of %d tasks", limit), proof, end), nil
}

// newIncident gives a new user a home, and starts the bystanders on the node of that home.
func (n *Nemesis) newIncident() (*incident, error) {
	if !n.whole {
		return nil, errNotNow
	}
	offender := workload.NewTenant(n.Clients, "offender", n.some(1)[0])
	if _, err := offender.AddNote(n.ctx); err != nil {
		return nil, errors.Join(err, offender.Leave(n.ctx))
	}
	home, err := offender.Home(n.ctx)
	if err != nil {
		return nil, errors.Join(err, offender.Leave(n.ctx))
	}
	bystanders, err := workload.StartBystanders(n.ctx, n.Clients, n.BystanderLog, home.Node)
	if err != nil {
		return nil, errors.Join(err, offender.Leave(n.ctx))
	}
	return &incident{Nemesis: n, offender: offender, home: home, node: n.cluster.Node(home.Node), bystanders: bystanders}, nil
}

func (in *incident) active(action, proof string, end func() error) *active {
	return &active{
		detail: fmt.Sprintf("%s: the server of %s %s", in.node.Name, in.offender.Name(), action),
		proof:  func() string { return proof },
		end:    end,
	}
}

// awaitStop waits until the offender's process has exited and status reports it. It returns the
// proof of the fault, or records a problem and returns "".
func (in *incident) awaitStop(pid int) string {
	err := in.retry(stopTimeout, func() error {
		if state := field(pid, "State"); state != "" && state != "Z" {
			return errors.New("its process is still running")
		}
		return nil
	})
	if err != nil {
		in.problem("%s did not stop the server of %s: %v", in.node.Name, in.offender.Name(), err)
		return ""
	}
	var line string
	err = in.retry(stepTimeout, func() (err error) {
		line, err = in.statusLine()
		return err
	})
	if err != nil {
		in.problem("status does not name %s and the upstream %s: %v", in.offender.Name(), workload.TenantsAlias, err)
		return ""
	}
	return fmt.Sprintf("process %d exited, and status reports: %s", pid, line)
}

// statusLine returns the entry of mcpraft status that names the offender and the upstream. It queries
// another node, because an administrator can reach any node.
func (in *incident) statusLine() (string, error) {
	other := in.cluster.Node(in.others(in.node.Name)[0])
	status, _, err := other.Client().ClusterStatus(in.ctx, &adminapi.ClusterStatusRequest{})
	if err != nil {
		return "", err
	}
	var lines []string
	for _, problem := range status.Attention {
		if strings.Contains(problem.Text, in.offender.Name()) && strings.Contains(problem.Text, workload.TenantsAlias) {
			return problem.Text, nil
		}
		lines = append(lines, problem.Text)
	}
	return "", fmt.Errorf("it reports %q", lines)
}

// checkRejected returns an error unless the offender's calls fail with quota.
func (in *incident) checkRejected() error {
	return in.retry(stepTimeout, func() error {
		_, err := in.offender.AddNote(in.ctx)
		if err == nil {
			return fmt.Errorf("%s can call although its home fills the disk", in.offender.Name())
		}
		if fault.Of(err) != fault.Quota {
			return fmt.Errorf("the call of %s must fail with quota: %w", in.offender.Name(), err)
		}
		return nil
	})
}

// checkNoTaskDenied returns an error if the node has reached its limit. Go cannot survive the
// denial of a thread, so only luck would have saved the node.
func (in *incident) checkNoTaskDenied(before int64) error {
	denied, err := in.node.Tasks().Denied()
	if err != nil {
		return err
	}
	if denied > before {
		return fmt.Errorf("%s reached its limit, and the kernel denied %d tasks", in.node.Name, denied-before)
	}
	return nil
}

// heal checks that the offender's home still exists, discards it as an administrator would, and
// waits until the offender can call again.
func (in *incident) heal() error {
	if _, err := os.Stat(filepath.Join(in.home.Home, workload.NotesFile)); err != nil {
		return fmt.Errorf("the home of %s was deleted before it was discarded: %w", in.offender.Name(), err)
	}
	if err := in.offender.Discard(in.ctx); err != nil {
		return err
	}
	return in.retry(stepTimeout, func() error {
		if _, err := in.offender.AddNote(in.ctx); err != nil {
			return fmt.Errorf("%s cannot call after the discard: %w", in.offender.Name(), err)
		}
		return nil
	})
}

// close removes the incident's users and their files.
func (in *incident) close() error {
	return errors.Join(in.bystanders.Stop(in.ctx), in.offender.Leave(in.ctx))
}

// retry calls try until it succeeds. After the timeout, it returns the last error.
func (n *Nemesis) retry(timeout time.Duration, try func() error) error {
	deadline := time.Now().Add(timeout)
	for {
		err := try()
		if err == nil || n.ctx.Err() != nil || time.Now().After(deadline) {
			return err
		}
		n.sleep(n.ctx, 100*time.Millisecond)
	}
}
