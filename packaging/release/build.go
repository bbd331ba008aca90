package main

import (
	"encoding/json"
	"fmt"
	"log"
	"path/filepath"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"time"
)

var host = platform{runtime.GOOS, runtime.GOARCH}

// fetch has Go take the module from this repository as it would from its home.
func (r *release) fetch(ref string) error {
	about, err := output("", nil, "git", "log", "-1", "--format=%H %ct %cn <%ce>", ref, "--")
	if err != nil {
		return fmt.Errorf("%q is no tag or commit of this repository: %w", ref, err)
	}
	fields := strings.SplitN(about, " ", 3)
	seconds, err := strconv.ParseInt(fields[1], 10, 64)
	if err != nil {
		return err
	}
	r.commit, r.time, r.maintainer = fields[0], time.Unix(seconds, 0).UTC(), fields[2]
	if changed, _ := output("", nil, "git", "status", "--porcelain"); changed != "" && ref == "HEAD" {
		log.Print("what is not committed is left out")
	}
	query := r.commit // Go finds its highest tag
	if _, err := output("", nil, "git", "show-ref", "--verify", "refs/tags/"+ref); err == nil {
		query = ref
	}
	found, err := r.goCommand(host, "mod", "download", "-json", module+"@"+query)
	if err != nil {
		return err
	}
	var m struct{ Version, Dir string }
	err = json.Unmarshal([]byte(found), &m)
	r.version, r.source = m.Version, m.Dir
	return err
}

// goCommand runs Go with a module cache of its own, which is fed by the user's: there, a tag that has been
// moved would stay what it was. Settings of the user that change the bytes are set aside.
func (r *release) goCommand(p platform, args ...string) (string, error) {
	env, err := r.goEnvironment(p)
	if err != nil {
		return "", err
	}
	return output(r.work, env, append([]string{"go"}, args...)...)
}

func (r *release) goEnvironment(p platform) ([]string, error) {
	repository, err := output("", nil, "git", "rev-parse", "--show-toplevel")
	if err != nil {
		return nil, err
	}
	users, err := output("", nil, "go", "env", "GOMODCACHE", "GOPROXY")
	cache, proxy, _ := strings.Cut(users, "\n")
	return []string{
		"GIT_CONFIG_COUNT=1", "GIT_CONFIG_KEY_0=url.file://" + repository + ".insteadOf", "GIT_CONFIG_VALUE_0=https://" + module,
		"GONOPROXY=" + module, "GOPROXY=file://" + filepath.Join(cache, "cache", "download") + "," + proxy,
		"GONOSUMDB=" + module, "GOFLAGS=-modcacherw", "GOWORK=off",
		"GOPATH=" + r.work, "GOMODCACHE=" + filepath.Join(r.work, "modules"), "GOBIN=",
		"CGO_ENABLED=0", "GOOS=" + p.os, "GOARCH=" + p.arch, "GOAMD64=v1", "GOARM64=v8.0", "GOEXPERIMENT=", "GOFIPS140=off",
	}, err
}

// build builds for this machine, too: its binary writes the completions and the manual.
func (r *release) build() error {
	platforms := r.platforms
	if !slices.Contains(platforms, host) {
		platforms = append([]platform{host}, platforms...)
	}
	for _, p := range platforms {
		log.Printf("building %s for %s", r.version, p)
		_, err := r.goCommand(p, "install", "-trimpath", "-ldflags=-s -w", module+"/cmd/mcpraft@"+r.version, module+"/cmd/mcpraft-pkcs11@"+r.version)
		if err != nil {
			return err
		}
	}
	return nil
}

// program is where go install has put it.
func (r *release) program(p platform, name string) string {
	if p == host {
		return filepath.Join(r.work, "bin", name)
	}
	return filepath.Join(r.work, "bin", p.String(), name)
}

// mcpraft runs the binary of the release.
func (r *release) mcpraft(args ...string) (string, error) {
	return output(r.work, nil, append([]string{r.program(host, "mcpraft")}, args...)...)
}
