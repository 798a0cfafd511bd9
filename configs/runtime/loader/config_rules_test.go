package loader_test

import (
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"holon/configs/runtime/loader"
)

func TestClusterSettings(t *testing.T) {
	for name, c := range map[string]struct {
		change func(*loader.Config)
		want   string
	}{
		"as they are": {func(*loader.Config) {}, ""},
		"seeds": {func(c *loader.Config) {
			c.Join = []string{"127.0.0.1:7946", "seed.example", "10.0.0.1", "::1", "[::1]:7946"}
		}, ""},
		"a seed with a path":  {func(c *loader.Config) { c.Join = []string{"http://seed:7946"} }, "join must be host or host:port"},
		"an empty seed":       {func(c *loader.Config) { c.Join = []string{""} }, "join must be host or host:port"},
		"a seed's bad port":   {func(c *loader.Config) { c.Join = []string{"seed:70000"} }, "join must be host or host:port"},
		"gossip on a name":    {func(c *loader.Config) { c.Gossip.Addr = "localhost:7946" }, "gossip.addr must begin with an IP address"},
		"gossip for all":      {func(c *loader.Config) { c.Gossip.Addr = "0.0.0.0:7946" }, "which other nodes cannot use to reach this node"},
		"calls for others":    {func(c *loader.Config) { c.Node.Addr = "10.0.0.1:7947" }, ""},
		"listen on a name":    {func(c *loader.Config) { c.Listen = "shop.example" }, ""},
		"listen on a network": {func(c *loader.Config) { c.Listen, c.Advertise = "10.0.0.0/8", "192.0.2.1" }, ""},
		"listen on a port":    {func(c *loader.Config) { c.Listen = "10.0.0.1:7946" }, "listen must be auto, or an IP address"},
		"listen on a typo":    {func(c *loader.Config) { c.Listen = "10.0.0.256" }, "listen must be auto, or an IP address"},
		"a forwarded port":    {func(c *loader.Config) { c.Node.AdvertisePort = 70000 }, "node.advertise_port must be between 0 and 65535"},
		"trusted, unnamed": {func(c *loader.Config) { c.InsecureNetwork, c.Node.Addr = true, ":7947" },
			"which other nodes cannot use to reach this node"},
		"trusted and named": {func(c *loader.Config) {
			c.InsecureNetwork, c.Node.Addr, c.Gossip.Addr, c.Advertise = true, ":7947", "0.0.0.0:7946", "10.0.0.1"
		}, ""},
		"named, and closed": {func(c *loader.Config) { c.Advertise = "10.0.0.1" }, "this node listens for other nodes only on 127.0.0.1"},
		"trusted": {func(c *loader.Config) {
			c.InsecureNetwork, c.Node.Addr, c.Gossip.Addr = true, "10.0.0.1:7947", "10.0.0.1:7946"
		}, ""},
		"a port to advertise":  {func(c *loader.Config) { c.Advertise = "10.0.0.1:7946" }, "advertise must be an IP address or a host name without a port"},
		"a cluster's name":     {func(c *loader.Config) { c.Cluster = "shop" }, ""},
		"a cluster's odd name": {func(c *loader.Config) { c.Cluster = "my shop" }, "cluster must be 1 to 32 letters"},
	} {
		t.Run(name, func(t *testing.T) {
			config := loader.Default()
			c.change(&config)
			err := config.Validate()
			if c.want == "" {
				require.NoError(t, err)
				return
			}
			require.ErrorContains(t, err, c.want)
		})
	}
}

// TestListen checks that listen supplies gossip.addr, node.addr and advertise.
func TestListen(t *testing.T) {
	t.Parallel()
	load := func(flags map[string]string) *loader.Loaded {
		l, err := loader.Load(loader.Sources{Flags: flags, File: "none"}, nil)
		require.NoError(t, err)
		return l
	}
	l := load(map[string]string{"listen": "10.0.0.5"})
	require.Equal(t, []string{"10.0.0.5:7946", "10.0.0.5:7947", "10.0.0.5"}, []string{l.Config.Gossip.Addr, l.Config.Node.Addr, l.Config.Advertise})
	require.Equal(t, "flag --listen", l.Origin("node.addr").String())

	l = load(map[string]string{"listen": "fd00::5", "node.addr": "[fd00::6]:9000", "advertise": "shop.example"})
	require.Equal(t, []string{"[fd00::5]:7946", "[fd00::6]:9000", "shop.example"}, []string{l.Config.Gossip.Addr, l.Config.Node.Addr, l.Config.Advertise})

	l = load(map[string]string{"listen": "0.0.0.0", "advertise": "10.0.0.5"})
	require.Equal(t, []string{"0.0.0.0:7946", "0.0.0.0:7947", "10.0.0.5"}, []string{l.Config.Gossip.Addr, l.Config.Node.Addr, l.Config.Advertise})
}

func TestDatabaseSettings(t *testing.T) {
	t.Parallel()
	for prefix, valid := range map[string]bool{
		"": true, "shop_": true, strings.Repeat("a", 24): true,
		strings.Repeat("a", 25): false, "Shop_": false, "1_": false, "my-shop": false, "pg_": false,
	} {
		c := loader.Default()
		c.DatabasePrefix = prefix
		require.Equal(t, valid, c.Validate() == nil, prefix)
	}
	for limit, valid := range map[time.Duration]bool{0: false, time.Second: true, time.Hour: true, 2 * time.Hour: false} {
		c := loader.Default()
		c.DatabaseTimeout = limit
		require.Equal(t, valid, c.Validate() == nil, limit)
	}
	for n, valid := range map[int]bool{-1: false, 0: true, 1: false, 2: true} {
		c := loader.Default()
		c.DatabaseConnections = n
		require.Equal(t, valid, c.Validate() == nil, n)
	}
}

func TestDeliverySettingsOutOfRange(t *testing.T) {
	t.Parallel()
	for _, change := range []func(*loader.Delivery){
		func(d *loader.Delivery) { d.Timeout = 0 },
		func(d *loader.Delivery) { d.Keep = time.Minute },
		func(d *loader.Delivery) { d.MaxBacklog = 10 },
		func(d *loader.Delivery) { d.Retry = loader.Pauses{0} },
		func(d *loader.Delivery) { d.Retry = make(loader.Pauses, 21) },
	} {
		c := loader.Default()
		require.NoError(t, c.Validate())
		change(&c.Delivery)
		require.Error(t, c.Validate())
	}
	c := loader.Default()
	c.Delivery.Retry = nil
	require.NoError(t, c.Validate(), "who wants no retries may have none")
}
