package main

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/http/cookiejar"
	"strings"
	"time"
)

// askedInAMinute counts the requests that the console's Overview page sends per minute.
var askedInAMinute = map[string]int{
	"/v1/cluster/status": 6, "/v1/metrics?since=10s&step=10s": 6, "/v1/upstreams?limit=1000&states=true": 2, "/v1/owners": 1,
}

// benchConsole: what an open tab of the console costs the node that it asks, in a cluster of three. A minute's
// requests are too few for the clock ticks of /proc: they are sent again and again, and what the node uses in
// as long a time without them is taken off.
func benchConsole(ctx context.Context, o options) error {
	upstream, stop, err := startNative(ctx)
	if err != nil {
		return err
	}
	defer stop()
	w, err := startFront(ctx, o, upstream, 3)
	if err != nil {
		return err
	}
	defer w.close()
	ask, err := signedIn(ctx, "http://"+w.admins[0], benchAdmin)
	if err != nil {
		return err
	}
	pids := strings.Split(w.pids(), ",")
	var asked, others []float64
	for round := range o.rounds {
		began, before, minutes := time.Now(), cpuTimes(pids), 0
		for ; time.Since(began) < o.duration; minutes++ {
			for path, times := range askedInAMinute {
				for range times {
					if err := ask(path); err != nil {
						return err
					}
				}
			}
		}
		after, now := cpuTimes(pids), time.Now()
		idle := used(ctx, pids, now, now.Add(now.Sub(began)))
		ms := func(i int) float64 { return (after[i] - before[i] - idle[i]).Seconds() * 1000 / float64(minutes) }
		asked, others = append(asked, ms(0)), append(others, (ms(1)+ms(2))/2)
		progress("console round %d: %.2f ms at the node that is asked, %.2f at another", round+1, asked[round], others[round])
	}
	line{
		Bench: "console-open-tab", Ours: middle(asked), Unit: "ms of processor time a minute", Nodes: 3,
		Conditions: fmt.Sprintf("at the node that is asked, and %.1f at each other one; medians of %d rounds of %v; %s", middle(others), o.rounds, o.duration, machine()),
	}.print()
	return nil
}

func cpuTimes(pids []string) (times []time.Duration) {
	for _, pid := range pids {
		times = append(times, cpuTime(pid))
	}
	return times
}

// signedIn gives what asks a node as a page does: with a cookie and its key.
func signedIn(ctx context.Context, node, token string) (ask func(path string) error, err error) {
	jar, err := cookiejar.New(nil)
	if err != nil {
		return nil, err
	}
	client, key := &http.Client{Jar: jar}, ""
	send := func(method, path, body string) (string, error) {
		r, err := http.NewRequestWithContext(ctx, method, node+path, strings.NewReader(body))
		if err != nil {
			return "", err
		}
		r.Header = http.Header{"Mcpraft-Console": {key}, "Mcpraft-Timeout": {"3s"}, "Content-Type": {"application/json"}}
		answer, err := client.Do(r)
		if err != nil {
			return "", err
		}
		defer answer.Body.Close()
		text, err := io.ReadAll(answer.Body)
		if err == nil && answer.StatusCode != http.StatusOK {
			err = fmt.Errorf("%s: %s %s", path, answer.Status, text)
		}
		return string(text), err
	}
	told, err := send(http.MethodPost, "/console/signin", fmt.Sprintf(`{"token":%q}`, token))
	if err != nil {
		return nil, err
	}
	var session struct{ Key string }
	if err := json.Unmarshal([]byte(told), &session); err != nil {
		return nil, err
	}
	key = session.Key
	return func(path string) error {
		_, err := send(http.MethodGet, path, "")
		return err
	}, nil
}
