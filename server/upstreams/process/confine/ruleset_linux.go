//go:build amd64 || arm64

package confine

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"

	"github.com/landlock-lsm/go-landlock/landlock"
	ll "github.com/landlock-lsm/go-landlock/landlock/syscall"
	"golang.org/x/sys/unix"
)

// maxEntries limits the directory entries that one ruleset examines.
const maxEntries = 200_000

const dnsPort = 53

// Sets of Landlock access rights.
const (
	readRights = ll.AccessFSExecute | ll.AccessFSReadFile | ll.AccessFSReadDir

	writeRights = ll.AccessFSWriteFile | ll.AccessFSTruncate | ll.AccessFSRemoveDir | ll.AccessFSRemoveFile |
		ll.AccessFSMakeDir | ll.AccessFSMakeReg | ll.AccessFSMakeSock | ll.AccessFSMakeFifo | ll.AccessFSMakeSym |
		ll.AccessFSRefer | ll.AccessFSIoctlDev | ll.AccessFSResolveUnix

	// fileRights are the only rights that a rule for a file can have.
	fileRights = ll.AccessFSExecute | ll.AccessFSReadFile | ll.AccessFSWriteFile | ll.AccessFSTruncate |
		ll.AccessFSIoctlDev | ll.AccessFSResolveUnix
)

// A ruleset is a Landlock ruleset under construction.
type ruleset struct {
	file    *os.File
	handled uint64 // the rights that are denied unless a rule grants them
	entries int    // directory entries examined so far

	readable map[inode]bool // the files and directory trees that a rule allows to be read
}

// newRuleset returns a ruleset without rules for files. If proxyPort is not 0, the ruleset allows
// only that TCP port and those of the plan.
func newRuleset(plan *Plan, proxyPort int) (*ruleset, error) {
	strict := plan.Level == Strict
	c := landlock.Config{HandledAccessFS: landlock.V2.HandledAccessFS}
	if plan.abi >= abiTruncate {
		c.HandledAccessFS |= ll.AccessFSTruncate
	}
	if plan.abi >= abiScopes {
		c.Scoped = ll.ScopeSignal
	}
	if strict && plan.abi >= abiIoctl {
		c.HandledAccessFS |= ll.AccessFSIoctlDev
	}
	if strict && plan.abi >= abiUnixSockets { // on older kernels, a private root hides these sockets, or the seccomp filter denies them
		c.HandledAccessFS |= ll.AccessFSResolveUnix
		c.Scoped |= ll.ScopeAbstractUnixSocket
	}
	var rules []landlock.Rule
	ports := slices.Clone(plan.ports)
	if len(ports) > 0 {
		ports = append(ports, dnsPort)
	}
	if proxyPort != 0 {
		ports = append(ports, uint16(proxyPort))
	}
	for _, port := range ports {
		c.HandledAccessNet = ll.AccessNetBindTCP | ll.AccessNetConnectTCP
		rules = append(rules, landlock.ConnectTCP(port))
	}
	fd, _, err := c.NewRulesetFD(rules...)
	if err != nil {
		return nil, err
	}
	return &ruleset{file: os.NewFile(uintptr(fd), "landlock ruleset"), handled: uint64(c.HandledAccessFS), readable: make(map[inode]bool)}, nil
}

// A grant allows rights on paths and everything below them, except for an exclusion.
type grant struct {
	paths  []string // clean
	rights uint64
	except *exclusion
}

// grantsOf returns the grants that allow cmd to run in s under p. The Landlock rules and the private root both
// follow from them.
func grantsOf(s *Sandbox, cmd *exec.Cmd, p *Policy) []grant {
	var readable, writable []string
	secrets := p.Protected.Secret
	if s.Plan.Level == Strict {
		writable = slices.Concat(resolveAll(systemWritable), grantTargets(p.Write))
		readable = slices.Concat(resolveAll(systemReadable), programFiles(cmd, p), grantTargets(p.Read), writable)
		secrets = slices.Concat(secrets, systemSecrets)
	} else {
		// The root covers the other two, unless they are below a directory that cannot be listed.
		writable = resolveAll([]string{"/", variable(cmd.Env, "HOME"), cmd.Dir})
		readable = writable
	}
	private := []string{s.home, s.temp, s.cache}
	if p.Private != nil {
		private = append(private, p.Private.Home)
	}
	private = resolveAll(private)
	installed := []string{p.Installation.Support, p.Installation.Links}
	if p.Installation.Writable {
		private = append(private, p.Installation.Dir)
	} else {
		installed = append(installed, p.Installation.Dir)
	}
	installed = slices.DeleteFunc(installed, func(dir string) bool { return dir == "" })
	return []grant{
		{readable, readRights, newExclusion(secrets)},
		{writable, writeRights, newExclusion(secrets, p.Protected.modifiable())},
		{private, readRights | writeRights, newExclusion()},
		{installed, readRights, newExclusion()},
	}
}

// grantAll adds the rules for grants.
func (r *ruleset) grantAll(grants []grant) error {
	for _, g := range grants {
		inodes := inodesOf(g.except)
		for _, path := range g.paths {
			if err := r.grant(path, g.rights, g.except, inodes); err != nil {
				return err
			}
		}
	}
	return nil
}

// programFiles returns the paths that the program of cmd needs in order to start.
func programFiles(cmd *exec.Cmd, p *Policy) (paths []string) {
	if p.Installation.Dir == "" {
		return installation(programPath(cmd), variable(cmd.Env, "PATH"))
	}
	for _, runtime := range p.Installation.Runtimes {
		paths = append(paths, installation(runtime, "")...)
	}
	return paths
}

// resolveAll returns the absolute paths that exist, without symbolic links or duplicates.
func resolveAll(paths []string) (resolved []string) {
	for _, path := range paths {
		if target, err := filepath.EvalSymlinks(path); err == nil && filepath.IsAbs(path) && !slices.Contains(resolved, target) {
			resolved = append(resolved, target)
		}
	}
	return resolved
}

// grantTargets returns the current targets of a policy's paths. It omits a path that has become a link
// to another place since checkGrants.
func grantTargets(paths []string) (targets []string) {
	for _, path := range paths {
		lasting, _ := GrantPath(path) // for VOLUME/..data, this is the volume
		if target, err := currentTarget(lasting); err == nil && unversioned(target) == unversioned(filepath.Clean(path)) {
			targets = append(targets, target)
		}
	}
	return targets
}

// An inode identifies a file. Landlock rules apply to inodes, so a rule for a hard link or a bind
// mount would also cover the original.
type inode struct {
	major, minor uint32
	number       uint64
}

// statInode returns the inode of path, relative to dirfd, without waiting for a file server.
func statInode(dirfd int, path string) (id inode, isDir bool, err error) {
	var st unix.Statx_t
	err = unix.Statx(dirfd, path, unix.AT_EMPTY_PATH|unix.AT_SYMLINK_NOFOLLOW|unix.AT_STATX_DONT_SYNC, unix.STATX_TYPE|unix.STATX_INO, &st)
	return inode{major: st.Dev_major, minor: st.Dev_minor, number: st.Ino}, st.Mode&unix.S_IFMT == unix.S_IFDIR, err
}

func inodesOf(e *exclusion) map[inode]bool {
	inodes := make(map[inode]bool)
	for _, set := range []map[string]bool{e.paths, e.parents} {
		for path := range set {
			if id, _, err := statInode(unix.AT_FDCWD, path); err == nil {
				inodes[id] = true
			}
		}
	}
	return inodes
}

// grant allows rights on path and everything below it, except for the exclusion and its inodes.
func (r *ruleset) grant(path string, rights uint64, except *exclusion, inodes map[inode]bool) error {
	if except.covers(path) {
		return nil
	}
	if !except.leadsThrough(path) {
		r.add(path, rights, inodes)
		return nil
	}
	r.add(path, rights&ll.AccessFSReadDir, nil) // names are not secret, and programs open their parent directories
	children := make(map[string]bool)
	for parent := range except.parents { // known even if path cannot be listed
		if parent != path && filepath.Dir(parent) == path {
			children[parent] = true
		}
	}
	if dir, err := os.Open(path); err == nil {
		names, _ := dir.Readdirnames(maxEntries + 1) // an entry that is missed is denied
		dir.Close()
		if r.entries += len(names); r.entries > maxEntries {
			return fmt.Errorf("%s has too many entries for a sandbox; move the node's files out of it", path)
		}
		for _, name := range names {
			children[filepath.Join(path, name)] = true
		}
	}
	for child := range children {
		if err := r.grant(child, rights, except, inodes); err != nil {
			return err
		}
	}
	return nil
}

// add adds a rule for path, unless its inode is in skip. It ignores errors, which leave the path
// denied. A rule for a symbolic link has no effect; the target has a separate rule if it is allowed.
func (r *ruleset) add(path string, rights uint64, skip map[inode]bool) {
	fd, err := openExact(path)
	if err != nil {
		return
	}
	defer unix.Close(fd)
	id, isDir, err := statInode(fd, "")
	if !isDir {
		rights &= fileRights
	}
	if rights &= r.handled; err == nil && rights != 0 && !skip[id] {
		_ = ll.LandlockAddPathBeneathRule(int(r.file.Fd()), &ll.PathBeneathAttr{ParentFd: fd, AllowedAccess: rights}, 0)
		if rights&ll.AccessFSReadFile != 0 {
			r.readable[id] = true
		}
	}
}

// SecretFiles returns the files to which the secret paths now lead.
func (p *Protected) SecretFiles() SecretFiles {
	var files SecretFiles
	checked := map[string]bool{"": true}
	for _, path := range p.Secret {
		for at, _ := resolve(path); !checked[at]; at = filepath.Dir(at) {
			checked[at] = true
			if id, _, err := statInode(unix.AT_FDCWD, at); err == nil {
				files.inodes = append(files.inodes, id)
			}
		}
	}
	return files
}
