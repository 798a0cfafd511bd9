//go:build linux

package systemtest

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"fmt"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/goccy/go-yaml"
	"github.com/stretchr/testify/require"

	"holon/cmd/internal/terminal/exit"
	"holon/transport/runtime/peers/trust"
	"holon/transport/runtime/testkit/testenv"
)

const certManagerOverlay = "../../configs/examples/certificates"

// certificateSpec has every field that the overlay's Certificates use. It is parsed strictly, because issueCertificate must implement
// each field.
type certificateSpec struct {
	IsCA        bool     `yaml:"isCA"`
	CommonName  string   `yaml:"commonName"`
	SecretName  string   `yaml:"secretName"`
	URIs        []string `yaml:"uris"`
	DNSNames    []string `yaml:"dnsNames"`
	Usages      []string `yaml:"usages"`
	Duration    string   `yaml:"duration"`
	RenewBefore string   `yaml:"renewBefore"`
	PrivateKey  struct {
		Algorithm      string `yaml:"algorithm"`
		Size           int    `yaml:"size"`
		RotationPolicy string `yaml:"rotationPolicy"`
	} `yaml:"privateKey"`
	IssuerRef map[string]string `yaml:"issuerRef"`
}

// certificateSpecs returns the overlay's Certificates, by the name of their secret.
func certificateSpecs(t *testing.T) map[string]certificateSpec {
	specs := make(map[string]certificateSpec)
	for _, file := range []string{"authority.yaml", "certificates.yaml"} {
		text, err := os.ReadFile(filepath.Join(certManagerOverlay, file))
		require.NoError(t, err)
		for document := range strings.SplitSeq(string(text), "\n---\n") {
			if _, spec, _ := strings.Cut(document, "\nspec:\n"); strings.Contains(document, "\nkind: Certificate\n") {
				var s certificateSpec
				require.NoError(t, yaml.UnmarshalWithOptions([]byte(spec), &s, yaml.Strict()))
				require.Equal(t, "ECDSA 256", fmt.Sprint(s.PrivateKey.Algorithm, " ", s.PrivateKey.Size))
				specs[s.SecretName] = s
			}
		}
	}
	return specs
}

// issuedCertificate is what cert-manager creates for a Certificate.
type issuedCertificate struct {
	cert *x509.Certificate
	key  *ecdsa.PrivateKey
	// files are the contents of its Secret.
	files map[string]string
}

// issueCertificate imitates cert-manager's CA issuer, or its self-signed issuer if by is nil. The certificate is not backdated and has
// no subject unless the spec has one. The key is in SEC 1 form.
func (m *machine) issueCertificate(s certificateSpec, by *issuedCertificate) *issuedCertificate {
	must := func(err error) {
		if err != nil {
			m.fail("issue %s: %v", s.SecretName, err)
		}
	}
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	must(err)
	lasts, err := time.ParseDuration(s.Duration)
	must(err)
	c := &x509.Certificate{
		Subject: pkix.Name{CommonName: s.CommonName}, DNSNames: s.DNSNames, NotBefore: time.Now(), NotAfter: time.Now().Add(lasts),
		IsCA: s.IsCA, BasicConstraintsValid: true, KeyUsage: x509.KeyUsageDigitalSignature,
	}
	for _, text := range s.URIs {
		uri, err := url.Parse(text)
		must(err)
		c.URIs = append(c.URIs, uri)
	}
	for name, usage := range map[string]x509.ExtKeyUsage{"server auth": x509.ExtKeyUsageServerAuth, "client auth": x509.ExtKeyUsageClientAuth} {
		if slices.Contains(s.Usages, name) {
			c.ExtKeyUsage = append(c.ExtKeyUsage, usage)
		}
	}
	out := &issuedCertificate{cert: c, key: key}
	if by == nil {
		c.KeyUsage |= x509.KeyUsageKeyEncipherment | x509.KeyUsageCertSign
		by = out
	}
	raw, err := x509.CreateCertificate(rand.Reader, c, by.cert, key.Public(), by.key)
	must(err)
	out.cert, err = x509.ParseCertificate(raw)
	must(err)
	private, err := x509.MarshalECPrivateKey(key)
	must(err)
	text := func(kind string, raw []byte) string {
		return string(pem.EncodeToMemory(&pem.Block{Type: kind, Bytes: raw}))
	}
	out.files = map[string]string{"tls.crt": text("CERTIFICATE", raw), "tls.key": text("EC PRIVATE KEY", private), "ca.crt": text("CERTIFICATE", by.cert.Raw)}
	return out
}

// groupReplica is a node that shares its certificate with a group, and has its own host name and address.
type groupReplica struct{ group, modules, host string }

func (r groupReplica) name() string { return r.group + "+" + r.host }

// groupReplicas are sorted by name. Their host names resemble those of compose and Kubernetes.
var groupReplicas = []groupReplica{
	{"gateway", "gateway,registry", "3f9c2a71d4be"},
	{"gateway", "gateway,registry", "holon-gateway-6b7c9d8f5-tq2zx"},
	{"order", "order", "holon-order-of-a-shop-with-a-long-name-7d9f8b6c5d-x2k4p"},
	{"user", "user", "holon-user-0"},
}

// startReplicas starts all replicas at once and without names. prepare fills the folder of each, and returns its environment
// variables.
func startReplicas(m *machine, prepare func(r groupReplica, folder string) []string) *fiveNodeCluster {
	f := newFiveNodeCluster(m)
	var names []string
	for i, r := range groupReplicas {
		if err := syscall.Unshare(syscall.CLONE_NEWUTS); err != nil || syscall.Sethostname([]byte(r.host)) != nil {
			m.fail("host name %s: %v", r.host, err)
		}
		f.folders[r.name()] = m.t.TempDir()
		m.env = prepare(r, f.folders[r.name()])
		ip := fmt.Sprintf("10.9.0.%d", i+1)
		m.run(r.name(), f.folders[r.name()], "--name", "", "-m", r.modules, "--listen", ip, "--gossip-addr", ip+":7946", "--http-addr", f.httpAddr(fiveNodeNames[i]),
			"--join", "10.9.0.1,10.9.0.2,10.9.0.3,10.9.0.4")
		names = append(names, r.name())
	}
	f.awaitReady(names...)
	for _, name := range names {
		m.awaitMembers(f.folders[name], name, names...)
	}
	f.id, f.token = f.signUp(f.httpAddr("a"))
	return f
}

// requireNoPeerLost fails the test if a node has logged that it lost or refused another.
func (f *fiveNodeCluster) requireNoPeerLost() {
	for _, p := range f.running {
		p.RequireOutputLacks("node is gone", "refused a node")
	}
}

// TestCertManagerUnderLoad checks that replicas with the cert-manager overlay pick up renewed certificates and a new gossip key
// without a failed request.
func TestCertManagerUnderLoad(t *testing.T) {
	testenv.Deep(t)
	t.Parallel()
	takeCore(t)
	specs, old, next := certificateSpecs(t), trust.NewSecret(), trust.NewSecret()
	patches := make(map[string]string)
	for _, r := range groupReplicas {
		text, err := os.ReadFile(filepath.Join(certManagerOverlay, "deployment-"+r.group+".yaml"))
		require.NoError(t, err)
		patches[r.group] = string(text)
	}
	onMachine(t, func(m *machine) {
		authority := m.issueCertificate(specs["holon-authority"], nil)
		renew := func() map[string]*issuedCertificate {
			all := make(map[string]*issuedCertificate)
			for group, patch := range patches {
				secret := "holon-" + group + "-certificate"
				m.requireContains(patch, "{name: certificate, secret: {secretName: "+secret+"}}")
				all[group] = m.issueCertificate(specs[secret], authority)
			}
			return all
		}
		certificates := renew()
		f := startReplicas(m, func(r groupReplica, folder string) []string {
			m.requireContains(patches[r.group], "{name: HOLON_BUNDLE, value: /secrets/certificate}")
			m.requireContains(patches[r.group], "{name: HOLON_GOSSIP_KEY_FILE, value: /secrets/gossip-key/value}")
			m.mount(filepath.Join(folder, "certificate"), certificates[r.group].files)
			m.mount(filepath.Join(folder, "gossip-key"), map[string]string{"value": old + "\n"})
			return []string{"HOLON_BUNDLE=certificate", "HOLON_GOSSIP_KEY_FILE=gossip-key/value"}
		})
		certificates = renew()
		f.underLoad("a", func() {
			for step, keys := range []string{old + "\n" + next, next} {
				for _, r := range groupReplicas {
					m.mount(filepath.Join(f.folders[r.name()], "certificate"), certificates[r.group].files)
					m.mount(filepath.Join(f.folders[r.name()], "gossip-key"), map[string]string{"value": keys})
					f.running[r.name()].AwaitOutput("using the new bundle")
					f.running[r.name()].AwaitOutputCount("using the new secrets setting=gossip.key_file", step+1)
					pauseBetweenNodes()
				}
			}
		})
		f.requireNoPeerLost()
		user := groupReplicas[3].name()
		members, _ := m.runCommand(f.folders[user], "members")
		m.requireContains(members, "cluster shop as node "+user)
		if out, code := m.runCommand(f.folders[user], "user", "promote", "ada@example.com"); code != 0 {
			m.fail("a pod with the module user cannot make an admin: %s", out)
		}
	})
}

// TestGroupsUnderLoad checks that replicas with group certificates survive a new authority without a failed request. No node has the
// authority's key. Under make prove it also checks that a removed group is locked out.
func TestGroupsUnderLoad(t *testing.T) {
	testenv.Deep(t)
	t.Parallel()
	takeCore(t)
	onMachine(t, func(m *machine) {
		authorityDir := m.t.TempDir()
		expect := func(code int, wantText string, args ...string) {
			out, got := m.runCommand(authorityDir, args...)
			if m.requireContains(out, wantText); got != code {
				m.fail("%v: exit code %d: %s", args, got, out)
			}
		}
		give := func(r groupReplica, folder string) []string {
			text, err := os.ReadFile(filepath.Join(authorityDir, r.group+".group.pem"))
			if err != nil {
				m.fail("%v", err)
			}
			m.mount(filepath.Join(folder, "secret"), map[string]string{"bundle.pem": string(text)})
			return []string{"HOLON_BUNDLE=secret/bundle.pem"}
		}
		bundle := []string{"cluster", "bundle", "--group", "gateway=gateway,registry", "order=order", "user=user"}
		expect(0, "its authority is", "cluster", "init")
		expect(exit.Usage, "type --group order=order", "cluster", "bundle", "order-*=order")
		expect(exit.Usage, `cannot name the node "order+1"`, "cluster", "bundle", "order+1=order")
		expect(0, "order.group.pem  for order", bundle...)
		expect(0, "order+* (group)", "cluster", "inspect", "order.group.pem")
		expect(exit.Config, "the certificate of group order is for order, and not for the module user",
			"run", "--bundle", "order.group.pem", "-m", "order,user", "--data-dir", "other")
		expect(exit.Failed, "holon cluster remove --group order", "cluster", "remove", groupReplicas[2].name())
		expect(exit.Failed, "order is a group", "cluster", "remove", "order")

		f := startReplicas(m, give)
		f.underLoad("a", func() {
			expect(0, "gateway+*, order+*, user+*", "cluster", "rotate")
			expect(0, "until", bundle...)
			for _, r := range groupReplicas {
				give(r, f.folders[r.name()])
				f.running[r.name()].AwaitOutput("using the new bundle")
				pauseBetweenNodes()
			}
		})
		f.requireNoPeerLost()
		expect(0, "Locked out from then on: gateway+*", "cluster", "remove", "--group", "gateway", "--ttl", "40s")
		if !testenv.Proving() {
			return
		}
		expect(0, "until", bundle...)
		stay := slices.Delete(slices.Clone(groupReplicas), 1, 2) // the second gateway keeps the file that was stolen
		f.underLoad("a", func() {
			for _, r := range stay {
				give(r, f.folders[r.name()])
			}
			f.running[stay[0].name()].AwaitOutput("node is gone")
			for _, r := range stay {
				f.awaitMembers(f.folders[r.name()], r.name(), stay[0].name(), stay[1].name(), stay[2].name())
			}
		})
	})
}
