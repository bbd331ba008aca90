package bundle

import (
	"context"
	"errors"
	"io"
	"os"
	"os/exec"
	"os/user"
	"strconv"
	"strings"
	"syscall"
	"time"

	"github.com/mcpraft/mcpraft/cmd/mcpraft/internal/cli"
	"github.com/mcpraft/mcpraft/internal/fault"
)

// Names that the package defines.
const (
	serviceUser     = "mcpraft"
	unit            = "mcpraft.service"
	program         = "/usr/bin/mcpraft"
	environmentFile = "/etc/default/mcpraft"
	packagedConfig  = "/usr/share/mcpraft/mcpraft.yaml"
)

// maxOutputBytes limits the captured output of a program.
const maxOutputBytes = 64 << 10

// A machine is a node with the package installed.
type machine struct {
	dir      string   // Dir, except in tests
	group    int      // the service's group
	packaged string   // the file from which the package creates the first configuration
	environ  []string // the service's environment

	dropIn, dropInSample string // dropInLink and its target, except in tests

	// run runs a program with environ, as root or as the service's user. It returns a nonzero exit
	// code as a cli.ExitCode.
	run func(ctx context.Context, asService bool, output io.Writer, args ...string) error
}

func thisMachine() (*machine, error) {
	account, err := user.Lookup(serviceUser)
	if _, missing := os.Stat(program); err != nil || missing != nil {
		return nil, fault.New(fault.Precondition, "cannot install the bundle: the mcpraft package is not installed on this machine").
			WithHint("run this command on the node, after installing the deb or rpm; see docs/operations/install.md")
	}
	if _, err := os.Stat("/run/systemd/system"); err != nil {
		return nil, fault.New(fault.Precondition, "cannot install the bundle: systemd is not running").
			WithHint("unpack it with tar -xf FILE -C %s, then set permissions and start the node as in docs/operations/cluster.md", Dir)
	}
	if os.Geteuid() != 0 {
		return nil, fault.New(fault.Forbidden, "cannot install the bundle: only root can change %s", Dir).WithHint("run the command with sudo")
	}
	service, err := credentialOf(account)
	if err != nil {
		return nil, err
	}
	variables, _ := os.ReadFile(environmentFile) // optional, as in the unit
	m := &machine{dir: Dir, packaged: packagedConfig, group: int(service.Gid), environ: serviceEnvironment(string(variables))}
	m.dropIn = dropInLink
	m.dropInSample = dropInSample
	m.run = func(ctx context.Context, asService bool, output io.Writer, args ...string) error {
		cmd := exec.CommandContext(ctx, args[0], args[1:]...)
		cmd.Dir, cmd.Env, cmd.Stdout, cmd.Stderr = "/", m.environ, output, output
		cmd.Cancel, cmd.WaitDelay = func() error { return cli.Terminate(cmd.Process) }, 30*time.Second
		if asService {
			cmd.SysProcAttr = &syscall.SysProcAttr{Credential: service}
		}
		err := cmd.Run()
		if exit, ok := errors.AsType[*exec.ExitError](err); ok {
			return cli.ExitCode(exit.ExitCode())
		}
		return err
	}
	return m, nil
}

func credentialOf(account *user.User) (*syscall.Credential, error) {
	groups, err := account.GroupIds()
	ids := cli.Map(append([]string{account.Uid, account.Gid}, groups...), func(text string) uint32 {
		id, invalid := strconv.ParseUint(text, 10, 32)
		err = errors.Join(err, invalid)
		return uint32(id)
	})
	return &syscall.Credential{Uid: ids[0], Gid: ids[1], Groups: ids[2:]}, err
}

// serviceEnvironment returns systemd's PATH and the NAME=value lines of file. It omits the caller's
// variables, which could select another cluster.
func serviceEnvironment(file string) []string {
	environ := []string{"PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin"}
	for line := range strings.Lines(file) {
		if name, value, ok := strings.Cut(line, "="); ok && !strings.ContainsAny(name, "#;") {
			environ = append(environ, strings.TrimSpace(name)+"="+strings.Trim(strings.TrimSpace(value), `"'`))
		}
	}
	return environ
}
