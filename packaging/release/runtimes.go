package main

import (
	"cmp"
	"errors"
	"fmt"
	"log"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
)

// selectRuntimes sets the platforms of the runtimes image. The default is the host's platform, if the
// host has the tools, so that the other files of a release still need only Go and git.
func (r *release) selectRuntimes(architectures string) error {
	if architectures == "none" {
		return nil
	}
	var err error
	for _, name := range []string{"mmdebstrap", "micromamba"} {
		if _, missing := exec.LookPath(name); missing != nil {
			err = errors.Join(err, fmt.Errorf("cannot build the runtimes image: install %s", name))
		}
	}
	for arch := range strings.FieldsSeq(cmp.Or(architectures, host.arch)) {
		p := platform{"linux", arch}
		if !slices.Contains(r.platforms, p) {
			err = errors.Join(err, fmt.Errorf("cannot build the runtimes image: add linux/%s to PLATFORMS", arch))
		}
		r.runtimes = append(r.runtimes, p)
	}
	if err != nil && architectures == "" {
		log.Printf("%v\nthe release omits the runtimes image", err)
		r.runtimes, err = nil, nil
	}
	return err
}

// runtimesImage writes the image that can run stdio servers, and the list of its packages.
func (r *release) runtimesImage() error {
	return r.writeImage("runtimes.tar", r.version+"-runtimes", r.runtimes, func(p platform, root files) ([][]byte, error) {
		for _, name := range []string{"etc/passwd", "etc/group", "etc/ssl/certs/ca-certificates.crt"} {
			delete(root, name) // Debian's tools maintain them in the base layer
		}
		base, err := r.runtimesLayer(p)
		return [][]byte{base}, err
	})
}

func (r *release) runtimesLayer(p platform) ([]byte, error) {
	dir, err := os.MkdirTemp(r.work, "runtimes-")
	if err != nil {
		return nil, err
	}
	log.Printf("installing the runtimes for %s", p)
	if _, err := output(dir, nil, "sh", filepath.Join(r.source, "packaging", "image", "runtimes.sh"), p.arch); err != nil {
		return nil, fmt.Errorf("%w\nto omit the runtimes image, set RUNTIMES=none", err)
	}
	packages, err := os.ReadFile(filepath.Join(dir, "packages.txt"))
	if err != nil {
		return nil, err
	}
	layer, err := os.ReadFile(filepath.Join(dir, "root.tar"))
	return layer, errors.Join(err, r.write(r.name("runtimes_"+p.arch+".txt"), packages))
}
