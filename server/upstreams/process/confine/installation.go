package confine

import (
	"cmp"
	"os/exec"
	"strings"
)

// An Installation is a package among the node's files, which a strict policy grants in spite of Protected.
type Installation struct {
	Dir      string // without symbolic links; "" if the program is not a package
	Writable bool

	// Support is a read-only directory with the node's loaders and certificates, without symbolic links.
	Support string

	// Links is a read-only directory in the PATH, without symbolic links in its path, that holds links to the node's programs.
	Links string

	// Runtimes lists the node's programs that the package needs, such as its interpreter. The sandbox derives
	// no grant from the program itself, whose links and first line the package controls.
	Runtimes []string
}

// HomeMarker stands for the home directory in the arguments and variables of a program.
const HomeMarker = "\x01HOME\x01"

func (in *Installation) contains(path string) bool {
	return in.Dir != "" && strings.HasPrefix(path+"/", in.Dir+"/")
}

// replaceHome replaces each HomeMarker in cmd, whose variables must name the final home.
func replaceHome(cmd *exec.Cmd) {
	home := cmp.Or(variable(cmd.Env, "HOME"), cmd.Dir)
	for _, list := range [][]string{cmd.Args, cmd.Env} {
		for i, text := range list {
			list[i] = strings.ReplaceAll(text, HomeMarker, home)
		}
	}
}
