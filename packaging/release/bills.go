package main

import (
	"debug/buildinfo"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
)

var programs = []string{"mcpraft", "mcpraft-pkcs11"}

// toolHashes matches the hashes of the SBOM generator's own binary, which differ between machines.
var toolHashes = regexp.MustCompile(`("tools": \[[^\[]*?)"hashes": \[[^\]]*\],\s*`)

// bills writes a CycloneDX bill of materials for each binary.
func (r *release) bills() error {
	cyclonedx, err := tool("cyclonedx-gomod")
	if err != nil {
		return err
	}
	for _, p := range r.platforms {
		env, err := r.goEnvironment(p)
		if err != nil {
			return err
		}
		for _, name := range programs {
			bill, err := output(r.work, env, cyclonedx, "bin", "-json", "-std", "-noserial", "-notimestamp", r.program(p, name))
			if err != nil {
				return err
			}
			bill = toolHashes.ReplaceAllString(bill, "$1")
			if err := r.write(fmt.Sprintf("%s_%s_%s.cdx.json", name, r.number(), p), []byte(bill+"\n")); err != nil {
				return err
			}
		}
	}
	return nil
}

// consoleLibraries is the directory of the console's third-party libraries.
const consoleLibraries = "server/admin/console/web/vendor"

var licenceFile = regexp.MustCompile(`(?i)^(licen[cs]e|copying|notice)([.-].*)?$`)

// notices returns the licenses of all third-party code in the binaries. Most of them must be
// distributed with it.
func (r *release) notices(p platform) ([]byte, error) {
	modules := make(map[string]bool)
	for _, name := range programs {
		info, err := buildinfo.ReadFile(r.program(p, name))
		if err != nil {
			return nil, err
		}
		for _, dep := range info.Deps {
			modules[dep.Path+"@"+dep.Version] = true
		}
	}
	listed, err := r.goCommand(p, append([]string{"list", "-m", "-f", "{{.Path}} {{.Version}}\t{{.Dir}}"}, slices.Sorted(maps.Keys(modules))...)...)
	if err != nil {
		return nil, err
	}
	root, err := r.goCommand(p, "env", "GOROOT")
	if err != nil {
		return nil, err
	}
	listed += "\nThe standard library of Go\t" + root + "\nThe libraries of the console\t" + filepath.Join(r.source, consoleLibraries)
	text := []byte("mcpraft contains the work of others, unchanged. The source of each Go module is at its path.\n")
	for line := range strings.SplitSeq(listed, "\n") {
		what, dir, _ := strings.Cut(line, "\t")
		licences, err := licencesIn(dir)
		if err != nil || len(licences) == 0 {
			return nil, fmt.Errorf("the licence of %s is not found in %s (%v)", what, dir, err)
		}
		text = fmt.Appendf(text, "\n==== %s\n%s", what, licences)
	}
	return text, nil
}

func licencesIn(dir string) (text []byte, err error) {
	entries, err := os.ReadDir(dir)
	for _, e := range entries {
		if e.IsDir() || !licenceFile.MatchString(e.Name()) || strings.HasSuffix(e.Name(), ".go") {
			continue
		}
		licence, err := os.ReadFile(filepath.Join(dir, e.Name()))
		if err != nil {
			return nil, err
		}
		text = fmt.Appendf(text, "\n%s", licence)
	}
	return text, err
}
