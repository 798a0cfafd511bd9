// Package targettest provides backup targets for tests: a temporary folder, or a real S3 server (seaweedfs) on loopback. It also runs
// Litestream's own command.
package targettest

import (
	"crypto/rand"
	"os"
	"os/exec"
	"strings"
	"sync"
	"testing"

	"github.com/stretchr/testify/require"

	"holon/cmd/internal/backup/continuous/target"
	"holon/configs/runtime/loader"
	"holon/transport/runtime/testkit/testenv"
)

const (
	bucketName = "backups"
	region     = "us-east-1"
	accessKey  = "holontestaccess"
	secretKey  = "holon-test-secret-key"
)

const (
	// seaweedfs 4.18 works too, but delays all writes after the first by 15 s.
	installSeaweedfs = "micromamba install -c conda-forge seaweedfs=4.09"
	// Litestream before 0.5.16 cannot read the files.
	installLitestream = "go install github.com/benbjohnson/litestream/cmd/litestream@v0.5.22"
)

// Bucket is an empty key prefix on a test S3 server. It is reached through its own TCP proxy, so a test can break the connection.
type Bucket struct {
	// Address is s3://bucket/prefix.
	Address string
	// Settings holds the address, the endpoint and the keys. All other settings have their defaults.
	Settings loader.Backup
	// Env holds the endpoint, the region and the keys as AWS variables, for holon and for Litestream.
	Env []string
	*FaultProxy
}

// sharedServer is the server that [NewS3Bucket] shares among the tests that run at the same time.
var sharedServer struct {
	sync.Mutex
	server *S3Server
	users  int
}

// NewS3Bucket returns an empty key prefix on an S3 server that concurrent tests share. It marks the test as slow.
//
// The server takes 2.5 s to start, and stops after the last test that uses it. Tests that call NewS3Bucket before t.Parallel share one
// start.
func NewS3Bucket(t testing.TB) *Bucket {
	t.Helper()
	testenv.Slow(t)
	sharedServer.Lock()
	defer sharedServer.Unlock()
	if sharedServer.users == 0 {
		sharedServer.server = newServer(t)
	}
	sharedServer.users++
	t.Cleanup(func() {
		sharedServer.Lock()
		defer sharedServer.Unlock()
		if sharedServer.users--; sharedServer.users == 0 {
			sharedServer.server.remove()
		}
	})
	return sharedServer.server.NewBucket(t)
}

// NewBucket returns a new, empty prefix on the server.
func (s *S3Server) NewBucket(t testing.TB) *Bucket {
	t.Helper()
	b := &Bucket{Address: "s3://" + bucketName + "/" + strings.ToLower(rand.Text()[:10]), FaultProxy: newFaultProxy(t, s.addr), Settings: loader.Default().Backup}
	b.Settings.To = b.Address
	b.Settings.S3 = loader.BackupS3{Endpoint: "http://" + b.listener.Addr().String(), Region: region, AccessKey: accessKey, SecretKey: secretKey}
	b.Env = []string{"AWS_ENDPOINT_URL=" + b.Settings.S3.Endpoint, "AWS_REGION=" + region, "AWS_ACCESS_KEY_ID=" + accessKey,
		"AWS_SECRET_ACCESS_KEY=" + secretKey, "AWS_EC2_METADATA_DISABLED=true"}
	return b
}

// Open returns the bucket as a target, which is closed when the test ends.
func (b *Bucket) Open(t testing.TB) *target.Target {
	t.Helper()
	return open(t, b.Address, b.Settings)
}

// NewFolderTarget returns an empty folder as a target, which is closed when the test ends.
func NewFolderTarget(t testing.TB) *target.Target {
	t.Helper()
	return open(t, t.TempDir(), loader.Backup{})
}

func open(t testing.TB, address string, settings loader.Backup) *target.Target {
	t.Helper()
	opened, err := target.Open(address, settings, nil, nil)
	require.NoError(t, err)
	t.Cleanup(opened.Close)
	return opened
}

// RunLitestream runs the litestream command and returns its output. The command's environment has the credentials of the test servers,
// and inherits nothing. An S3 address in args must come from LitestreamURL, so that it names the test server.
func RunLitestream(t testing.TB, args ...string) string {
	t.Helper()
	for _, arg := range args {
		require.True(t, !strings.HasPrefix(arg, "s3:") || strings.Contains(arg, "endpoint=http://127.0.0.1:"), "%s would go to AWS", arg)
	}
	command := exec.CommandContext(t.Context(), findProgram(t, "litestream", installLitestream), args...)
	command.Env = []string{"HOME=" + t.TempDir(), "AWS_REGION=" + region, "AWS_ACCESS_KEY_ID=" + accessKey, "AWS_SECRET_ACCESS_KEY=" + secretKey,
		"AWS_EC2_METADATA_DISABLED=true"}
	out, err := command.CombinedOutput()
	require.NoError(t, err, "litestream %s:\n%s", strings.Join(args, " "), out)
	return string(out)
}

// findProgram returns the path of a program. If the program is missing, the test is skipped, or fails in CI.
func findProgram(t testing.TB, name, installCommand string) string {
	t.Helper()
	path, err := exec.LookPath(name)
	if err != nil {
		end := t.Skipf
		if os.Getenv("CI") == "true" {
			end = t.Fatalf
		}
		end("%s is not on PATH: %s", name, installCommand)
	}
	return path
}
