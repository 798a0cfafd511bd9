package configs

import "cmp"
import "net/netip"
import "github.com/spf13/pflag"
import "time"

func AddFlags(fs *pflag.FlagSet)

func Address(key string, v string) error

type Admin struct {
	Addr string
}

const All = "all"

type Backup struct {
	To    string
	Every time.Duration
	Keep  time.Duration
	S3    BackupS3
}

type BackupS3 struct {
	Endpoint  string
	Region    string
	AccessKey string
	SecretKey string
	UseRole   bool
	Insecure  bool
}

func Between[T cmp.Ordered](key string, v T, lo T, hi T) error

type Bytes int64

func (Bytes) MarshalText() ([]byte, error)
func (Bytes) String() string
func (*Bytes) UnmarshalText(text []byte) error

type Config struct {
	Modules             []string
	Name                string
	Join                []string
	StartAlone          bool
	Cluster             string
	Listen              string
	Bundle              string
	ClusterSecret       string
	Advertise           string
	InsecureNetwork     bool
	Strict              bool
	Accept              []string
	KeepRequests        int
	CAFile              string
	LBGrace             time.Duration
	GuardedModules      []string
	PlatformVariables   bool
	HTTP                HTTP
	Gossip              Gossip
	Node                Node
	Admin               Admin
	Health              Health
	Database            string
	DatabaseModules     []string
	DatabaseConnections int
	DatabasePrefix      string
	DatabaseStopOlder   bool
	DatabaseTimeout     time.Duration
	Data                Data
	Backup              Backup
	Delivery            Delivery
	Log                 Log
}

func (*Config) Validate() error

type Data struct {
	Dir     string
	MinFree Bytes
}

func Default() Config

type Delivery struct {
	Retry      Pauses
	Timeout    time.Duration
	Keep       time.Duration
	MaxBacklog int
	Park       []string
}

type Entry struct {
	Key      string
	Value    string
	Source   string
	Env      string
	Flag     string
	Help     string
	Secret   bool
	Optional bool
}

type Error struct {
	Origin  Origin
	Key     string
	Message string
	Hint    string
	Excerpt string
	Next    string
}

func (*Error) Error() string

const FromDefault Layer = 0

const FromEnv Layer = 2

const FromFile Layer = 1

const FromFlag Layer = 3

const FromProgram Layer = 4

const GiB Bytes = 1073741824

type Gossip struct {
	Addr          string
	KeyFile       string
	AdvertisePort int
}

type HTTP struct {
	Addr     string
	Redirect Redirect
}

type Health struct {
	Addr string
}

func HideSecrets(text string) string

func Invalid(key string, format string, args ...any) error

func Item(key string, i int) string

const KiB Bytes = 1024

type Layer uint8

func Load(s Sources, modules []string, sections ...Section) (*Loaded, error)

type Loaded struct {
	Config   Config
	File     string
	Warnings []string
}

func (*Loaded) Entries() []Entry
func (*Loaded) FileWithout(keys ...string) ([]byte, error)
func (*Loaded) Known() []string
func (*Loaded) ListenOn(bind netip.Addr, public netip.Addr)
func (*Loaded) Origin(key string) Origin

type Log struct {
	Level  string
	Format string
}

const MaxFile = 4194304

const MaxName = 63

const MiB Bytes = 1048576

type Named struct {
	Help   string
	Common func() any
	Kinds  map[string]func() any
	Add    func(name string, common any, kind Section)
}

func Nearest(word string, candidates []string) string

type Node struct {
	Addr          string
	AdvertisePort int
}

const None = "none"

func OneOf(key string, v string, allowed ...string) error

type Origin struct {
	Layer  Layer
	Name   string
	Line   int
	Column int
	File   string
}

func (Origin) String() string

func ParseDuration(text string) (time.Duration, error)

type Pauses []time.Duration

func (Pauses) MarshalText() ([]byte, error)
func (*Pauses) UnmarshalText(text []byte) error

func ReadSecretFile(path string) (string, error)

type Redirect struct {
	Addr string
}

func Reference(sections ...Section) (string, error)

type Section struct {
	Key  string
	Into any
}

type Sources struct {
	Flags    map[string]string
	Program  map[string]string
	Env      []string
	KnownEnv []string
	File     string
	Dir      string
	Later    map[string]string
	Absent   map[string]string
	Etc      string
}

func (Sources) Secret(variable string) (string, error)

const TiB Bytes = 1099511627776

func Typed(fs *pflag.FlagSet) (flags map[string]string, file string)
