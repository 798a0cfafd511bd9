package advertise_test

import (
	"context"
	"errors"
	"net/netip"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"holon/cmd/internal/settings/advertise"
)

// machine has loopback and addresses such as "eth0 10.0.0.5/24". The default route is on the one that ends in "!".
func machine(addrs ...string) advertise.Machine {
	var m advertise.Machine
	var networks []netip.Prefix
	var outward netip.Addr
	for _, text := range append([]string{"lo 127.0.0.1/8"}, addrs...) {
		name, prefix, _ := strings.Cut(strings.TrimSuffix(text, "!"), " ")
		p := netip.MustParsePrefix(prefix)
		m.Addrs, networks = append(m.Addrs, advertise.InterfaceAddr{Interface: name, Addr: p.Addr()}), append(networks, p)
		if strings.HasSuffix(text, "!") {
			outward = p.Addr()
		}
	}
	m.Route = func(to netip.Addr) (netip.Addr, bool) {
		for _, p := range networks {
			if p.Contains(to) {
				return p.Addr(), true
			}
		}
		if outward.BitLen() != to.BitLen() {
			return netip.Addr{}, false
		}
		return outward, true
	}
	m.Lookup = func(_ context.Context, host string) (found []netip.Addr, _ error) {
		records, ok := map[string]string{
			"peers": "172.19.0.9", "both": "fd00::9 ::ffff:10.0.0.9", "self": "10.0.0.9 172.19.0.2", "box": "127.0.1.1 172.19.0.2", "debian": "127.0.1.1",
		}[host]
		if !ok {
			return nil, errors.New("no such host")
		}
		for text := range strings.FieldsSeq(records) {
			found = append(found, netip.MustParseAddr(text))
		}
		return found, nil
	}
	return m
}

func TestChoose(t *testing.T) {
	t.Parallel()
	compose := machine("eth0 172.18.0.2/16!", "eth1 172.19.0.2/16")
	closed := machine("eth0 172.18.0.2/16", "eth1 172.19.0.2/16")
	for name, c := range map[string]struct {
		on                  advertise.Machine
		listen, seed        string
		want, others, fails string
	}{
		"the seed's network":          {on: compose, listen: "auto", seed: "peers", want: "172.19.0.2"},
		"a seed beyond a router":      {on: compose, listen: "auto", seed: "10.1.1.1", want: "172.18.0.2"},
		"a seed that is this node":    {on: compose, listen: "auto", seed: "self", want: "172.19.0.2"},
		"no records, two networks":    {on: compose, listen: "auto", seed: "later", want: "172.18.0.2", others: "172.19.0.2 on eth1"},
		"nor a default route":         {on: closed, listen: "auto", seed: "later", fails: "172.18.0.2 on eth0, 172.19.0.2 on eth1"},
		"one network, no route":       {on: machine("eth0 10.0.0.5/32"), listen: "auto", seed: "later", want: "10.0.0.5"},
		"a task of ECS":               {on: machine("eth0 169.254.172.2/22", "eth1 10.0.0.5/24"), listen: "auto", seed: "later", want: "10.0.0.5"},
		"IPv6, link-local IPv4 route": {on: machine("v4if0 169.254.172.2/22!", "eth0 fe80::5/64", "eth0 fd00::5/64"), listen: "auto", want: "fd00::5"},
		"the same, both in DNS":       {on: machine("v4if0 169.254.172.2/22!", "eth0 fd00::5/64"), listen: "auto", seed: "both", want: "fd00::5"},
		"both families":               {on: machine("eth0 fd00::5/64", "eth0 10.0.0.5/24"), listen: "auto", seed: "both", want: "10.0.0.5"},
		"a seed on loopback":          {on: machine("eth0 10.0.0.5/24"), listen: "auto", seed: "127.0.0.1", want: "10.0.0.5"},
		"no network":                  {on: machine(), listen: "auto", fails: "only loopback"},
		"an interface":                {on: compose, listen: "eth1", seed: "10.1.1.1", want: "172.19.0.2"},
		"an interface, a seed's IPv6": {on: machine("eth0 10.0.0.5/24", "eth0 fd00::5/64"), listen: "eth0", seed: "fd00::9", want: "fd00::5"},
		"a mistyped interface":        {on: compose, listen: "eht0", fails: "172.18.0.2 on eth0"},
		"a network":                   {on: compose, listen: "172.19.0.0/16", want: "172.19.0.2"},
		"a network with two":          {on: compose, listen: "172.16.0.0/12", want: "172.18.0.2", others: "172.19.0.2 on eth1"},
		"another network":             {on: compose, listen: "10.0.0.0/8", fails: "no address in 10.0.0.0/8"},
		"a host name":                 {on: compose, listen: "box", want: "172.19.0.2"},
		"a name for loopback":         {on: compose, listen: "debian", fails: "resolves to 127.0.1.1"},
		"a name of another machine":   {on: compose, listen: "peers", fails: "resolves to 172.19.0.9"},
		"a name that comes later":     {on: compose, listen: "pod.peers", fails: advertise.ErrNameNotResolved.Error()},
	} {
		t.Run(name, func(t *testing.T) {
			got, err := c.on.ChooseAddress(t.Context(), c.listen, c.on.ResolveSeeds(t.Context(), strings.Fields(c.seed)))
			if c.fails != "" {
				require.ErrorContains(t, err, c.fails)
				return
			}
			require.NoError(t, err)
			require.Equal(t, c.want, got.Addr.String(), got.Reason)
			require.Equal(t, c.others, advertise.FormatAddrs(got.Alternatives))
		})
	}
}
