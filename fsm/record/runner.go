package record

import "slices"

// Limits on the packages in a member record.
const (
	MaxPackagePatterns = 64  // per runner
	MaxInstallations   = 400 // current and previous versions on one node
	MaxInstallProblem  = 160 // bytes; the upstream's log has the details
)

// DetailPackage is the detail key of an error about a package that no node offers.
const DetailPackage = "package"

// A Runner is a command that installs and runs packages.
type Runner struct {
	Command       string   `cbor:"1,keyasint" json:"command"`
	Packages      []string `cbor:"2,keyasint" json:"packages"`                                   // the packages that it allows, such as `npm:@example/*`
	ScopesSignals bool     `cbor:"3,keyasint,omitempty" json:"require_signal_scoping,omitempty"` // delegated administrators can use only such a runner
}

// Allows reports whether r runs the package.
func (r *Runner) Allows(n PackageName) bool { return AllowsPackage(r.Packages, n) }

// An Installation is a package that a node has installed, or has failed to install.
type Installation struct {
	ID      string `cbor:"1,keyasint"`           // see InstallationID
	Problem string `cbor:"2,keyasint,omitempty"` // "" if it is installed
}

// InstallationID identifies the installation of a lock, given its digest, by one runner.
func InstallationID(runner, digest string) string {
	return OperationSetOf([]byte(runner + " " + digest)).Digest[:32]
}

// Runner returns the node's runner with the given name, or nil.
func (m *Member) Runner(command string) *Runner {
	if i := slices.IndexFunc(m.Runners, func(r Runner) bool { return r.Command == command }); i >= 0 {
		return &m.Runners[i]
	}
	return nil
}

// Installing is the problem of a node that has not reported on a package yet.
const Installing = "the package is not installed yet"

// InstallProblem returns why the node does not offer an installation, or "" if it does.
func (m *Member) InstallProblem(id string) string {
	if i := slices.IndexFunc(m.Installations, func(i Installation) bool { return i.ID == id }); i >= 0 {
		return m.Installations[i].Problem
	}
	return Installing
}

func (m *Member) validatePackages(p *problems) {
	p.atMost("runners", len(m.Runners), MaxCommands)
	for _, r := range m.Runners {
		p.reference("runners", r.Command)
		p.atMost("runners.packages", len(r.Packages), MaxPackagePatterns)
	}
	p.atMost("installations", len(m.Installations), MaxInstallations)
	for _, i := range m.Installations {
		p.text("installations", i.ID, MaxName, true)
		p.text("installations", i.Problem, MaxInstallProblem, false)
	}
}
