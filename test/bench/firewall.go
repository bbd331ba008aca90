package main

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"os"
	"os/exec"
	"sync"
	"sync/atomic"
	"time"

	"github.com/mcpraft/mcpraft/server/adminapi"
)

// Whoever comes over loopback is not concerned, so the benchmark runs in a network namespace of its
// own, where the clients have this address.
const (
	firewallSpace  = "BENCH_FIREWALL_SPACE"
	firewallClient = "10.99.0.2"
	firewallRules  = 1024
)

// benchFirewall: what the firewall costs. Connections a second, each with one request, with a full
// list whose last rule decides, and with none. It needs root, unshare and ip.
func benchFirewall(ctx context.Context, o options) error {
	if os.Getenv(firewallSpace) == "" {
		cmd := exec.CommandContext(ctx, "unshare", append([]string{"-n", "--"}, os.Args...)...)
		cmd.Env, cmd.Stdout, cmd.Stderr = append(os.Environ(), firewallSpace+"=1"), os.Stdout, os.Stderr
		return cmd.Run()
	}
	for _, args := range [][]string{{"link", "set", "lo", "up"}, {"addr", "add", firewallClient + "/32", "dev", "lo"}} {
		if out, err := exec.CommandContext(ctx, "ip", args...).CombinedOutput(); err != nil {
			return fmt.Errorf("ip %v: %w\n%s", args, err, out)
		}
	}
	upstream, stop, err := startNative(ctx)
	if err != nil {
		return err
	}
	defer stop()
	w, err := startFront(ctx, o, upstream, 1)
	if err != nil {
		return err
	}
	defer w.close()
	admin, err := w.administrator()
	if err != nil {
		return err
	}
	defer admin.Close()

	full := make([]adminapi.FirewallRule, firewallRules)
	for i := range full {
		full[i] = adminapi.FirewallRule{Protocol: "tcp", Source: fmt.Sprintf("172.16.%d.%d", i/256, i%256), Action: adminapi.Deny}
	}
	full[firewallRules-1] = adminapi.FirewallRule{Protocol: "tcp", Source: firewallClient, Action: adminapi.Allow}
	var revision uint64
	rates := map[bool][]float64{}
	for round := range o.rounds {
		for i := range 2 {
			with := (round+i)%2 == 0
			r := &adminapi.PutFirewallRequest{WriteOptions: adminapi.WriteOptions{IfMatch: revision}}
			if with {
				r.Rules = full
			}
			receipt, _, err := admin.PutFirewall(ctx, r)
			if err != nil {
				return err
			}
			revision = receipt.Revision
			rate, err := connections(ctx, w.addrs[0], o.duration)
			if err != nil {
				return err
			}
			progress("connections round %d rules %t %8.0f/s", round+1, with, rate)
			rates[with] = append(rates[with], rate)
		}
	}
	line{
		Bench: "connections-firewall", Ours: middle(rates[true]), Theirs: middle(rates[false]), Unit: "connections/s", Conns: 8, Nodes: 1,
		Conditions: fmt.Sprintf("%d rules against none at the same node; medians of %d rounds of %v; %s", firewallRules, o.rounds, o.duration, machine()),
	}.print()
	return nil
}

// connections is how many connections a second eight clients get an answer on.
func connections(ctx context.Context, addr string, d time.Duration) (float64, error) {
	ctx, cancel := context.WithTimeout(ctx, d)
	defer cancel()
	var n atomic.Uint64
	var failed atomic.Pointer[error]
	var clients sync.WaitGroup
	began := time.Now()
	for range 8 {
		clients.Go(func() {
			for ctx.Err() == nil {
				if err := connectOnce(addr); err != nil {
					failed.Store(&err)
					return
				}
				n.Add(1)
			}
		})
	}
	clients.Wait()
	if err := failed.Load(); err != nil {
		return 0, *err
	}
	return float64(n.Load()) / time.Since(began).Seconds(), nil
}

func connectOnce(addr string) error {
	dialer := net.Dialer{LocalAddr: &net.TCPAddr{IP: net.ParseIP(firewallClient)}, Timeout: 10 * time.Second}
	nc, err := dialer.Dial("tcp", addr)
	if err != nil {
		return err
	}
	defer nc.Close()
	if err := errors.Join(nc.(*net.TCPConn).SetLinger(0), nc.SetDeadline(time.Now().Add(10*time.Second))); err != nil { // ports are free again at once
		return err
	}
	if _, err := nc.Write([]byte("GET /nowhere HTTP/1.1\r\nHost: localhost\r\n\r\n")); err != nil {
		return err
	}
	answer, err := http.ReadResponse(bufio.NewReader(nc), nil)
	if err != nil {
		return err
	}
	return answer.Body.Close()
}
