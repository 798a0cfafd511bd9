package trust

import "context"
import "holon/transport/contract"
import "crypto"
import "net"
import "log/slog"
import "time"

func AnyOf(group string) string

type Authority struct {
	_ [0]func() // no ==
}

func (*Authority) Cluster() string
func (*Authority) Encode() ([]byte, error)
func (*Authority) Issue(s Subject, now time.Time, lifetime time.Duration) (*Bundle, error)
func (*Authority) NewToken() Token
func (*Authority) Next(now time.Time, until time.Time, removed ...string) (*Authority, error)

type Bundle struct {
	Cluster string
	Subject
	From  time.Time
	Until time.Time
}

func (*Bundle) Aged(now time.Time) bool
func (*Bundle) Authorities() ([]byte, error)
func (*Bundle) Encode() ([]byte, error)
func (*Bundle) HasGossipKey() bool
func (*Bundle) NeedsRenewal(now time.Time) bool
func (*Bundle) Renew(ctx context.Context, dial DialFunc, addr string) (*Bundle, error)
func (*Bundle) Seals() bool

type CertIssuer struct {
	_ [0]func() // no ==
}

func (*CertIssuer) OnAdmit(f func(Subject))

func CheckCluster(id string) error

func CheckSecrets(list string) error

func ClusterOf(text []byte) string

type DialFunc func(ctx context.Context, network string, addr string) (net.Conn, error)

type Door = PeerAuth

func EncodeKey(key crypto.Signer) ([]byte, error)

var ErrNoKey error

func File(path string, log *slog.Logger) (Source, error)

func FromSecrets(read func() (string, error), subject Subject, log *slog.Logger) (Source, error)

type Invitation struct {
	Modules  []string
	Operator bool
	Until    time.Time
	Uses     int
}

type Invitations struct {
}

func (Invitations) Add(t Token, i Invitation, now time.Time) error
func (Invitations) End(now time.Time) error
func (Invitations) InvalidateAll(now time.Time) error
func (Invitations) List(a *Authority, now time.Time) ([]TokenInfo, error)
func (Invitations) Nodes() (names []string)
func (Invitations) Revoke(id string, now time.Time) error

func InvitationsIn(dir string) Invitations

func Issued(a *Authority, s Subject) Source

func IssuedBy(current func() (*Authority, error), s Subject) Source

const Lifetime time.Duration = 7776000000000000

func NewAuthority(cluster string) (*Authority, error)

func NewCertIssuer(current func() (*Authority, error), i Invitations, log *slog.Logger) *CertIssuer

func NewDoor(s Source, insecure bool) (*PeerAuth, error)

func NewKey() (crypto.Signer, error)

func NewPeerAuth(s Source, insecure bool) (*PeerAuth, error)

func NewPorter(current func() (*Authority, error), i Invitations, log *slog.Logger) *CertIssuer

func NewSecret() string

func ParseAuthority(text []byte) (*Authority, error)

func ParseBundle(text []byte) (*Bundle, error)

func ParseKey(text []byte) (crypto.Signer, error)

func ParseToken(text string) (Token, error)

type Peeked struct {
	net.Conn
	First []byte
}

func (*Peeked) CloseWrite() error
func (*Peeked) NetConn() net.Conn
func (*Peeked) Read(b []byte) (int, error)

type Peer struct {
	Subject
}

func (*Peer) Admit(principal contract.Principal, sig contract.Signature) (_ contract.Principal, proof string, err error)
func (*Peer) ForwardsSignatures() bool
func (*Peer) Is(node string) bool
func (*Peer) MayCallAs(caller string) bool
func (*Peer) Rejection() error
func (*Peer) Runs(module string) bool
func (*Peer) Speaks(caller string) bool
func (*Peer) Stranger() error
func (*Peer) Vouch(principal contract.Principal, deadline time.Time) contract.Signature

type PeerAuth struct {
	_ [0]func() // no ==
}

func (*PeerAuth) Accept(c net.Conn) (net.Conn, error)
func (*PeerAuth) AllowsPlaintext(to string) bool
func (*PeerAuth) Chain() Proof
func (*PeerAuth) Cluster() string
func (*PeerAuth) Dial(dial DialFunc) DialFunc
func (*PeerAuth) DialModule(dial DialFunc, module string) DialFunc
func (*PeerAuth) DialPlain(dial DialFunc) DialFunc
func (*PeerAuth) Has(key uint32) bool
func (*PeerAuth) HasGossipKey(key uint32) bool
func (*PeerAuth) HasSecret() bool
func (*PeerAuth) Key() uint32
func (*PeerAuth) Keys() (ids []uint32)
func (*PeerAuth) Open(packet []byte, from net.Addr) ([]byte, error)
func (*PeerAuth) Outdated() bool
func (*PeerAuth) Plain(to string) bool
func (*PeerAuth) Recheck(reconnect func())
func (*PeerAuth) Retired(packet []byte) bool
func (*PeerAuth) Said(text []byte, p Proof) (Subject, error)
func (*PeerAuth) SaidUnder(text []byte, p Proof, chain Proof) (Subject, error)
func (*PeerAuth) SawUnknownAuthority() bool
func (*PeerAuth) Seal(packet []byte, key uint32) ([]byte, bool)
func (*PeerAuth) SetCertIssuer(p *CertIssuer)
func (*PeerAuth) Sign(text []byte) (Proof, error)
func (*PeerAuth) Staff(p *CertIssuer)
func (*PeerAuth) Trusts(c net.Conn) bool
func (*PeerAuth) UsesRetiredKey(packet []byte) bool
func (*PeerAuth) VerifyStatement(text []byte, p Proof) (Subject, error)
func (*PeerAuth) VerifyStatementWithChain(text []byte, p Proof, chain Proof) (Subject, error)
func (*PeerAuth) Vouch(principal contract.Principal, deadline time.Time) contract.Signature

func PeerOf(c net.Conn) *Peer

type Porter = CertIssuer

type Proof string

func (Proof) MarshalText() ([]byte, error)
func (*Proof) UnmarshalText(text []byte) error

type RefusedError struct {
	Why string
}

func (*RefusedError) Error() string
func (*RefusedError) Final() bool

func SameCluster(a string, b string) bool

func Seal(principal contract.Principal, deadline time.Time) contract.Principal

const SealOverhead = 33

const SealedRoom = 33

const SecretCluster = "secret"

const Signed = "signed"

type Source interface {
	Bundle() (*Bundle, error)
}

type Subject struct {
	Node     string
	Modules  []string
	Operator bool
}

func (Subject) Covers(node string) bool
func (Subject) Group() string
func (Subject) NamePrefix() string

type Token struct {
	_ [0]func() // no ==
}

func (Token) ID() string
func (Token) IsIssuedBy(a *Authority) bool
func (Token) Join(ctx context.Context, dial DialFunc, addr string, cluster string, subject Subject, key crypto.Signer) (*Bundle, error)
func (Token) Of(a *Authority) bool
func (Token) String() string

const TokenExpired = "expired"

type TokenInfo struct {
	ID string
	Invitation
	Created time.Time
	State   string
	Used    int
}

const TokenOrphaned = "authority gone"

const TokenRemoval = "ended by removal"

const TokenRevoked = "revoked"

const TokenUsedUp = "used up"

const TokenValid = "valid"

const Unsigned = "unsigned"

func WithGossipKeys(s Source, read func() (string, error), log *slog.Logger) (Source, error)
