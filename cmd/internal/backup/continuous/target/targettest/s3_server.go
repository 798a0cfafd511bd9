package targettest

import (
	"context"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strings"
	"testing"
	"time"

	"github.com/minio/minio-go/v7"
	"github.com/minio/minio-go/v7/pkg/credentials"
	"github.com/stretchr/testify/require"

	"holon/transport/runtime/testkit/testenv"
)

// S3Server is a local S3 server for tests. It runs seaweedfs with one bucket.
type S3Server struct {
	program, dir string
	// addr is the address of the S3 API. All ports stay the same across a restart, because seaweedfs stores them.
	addr      string
	portFlags []string
	sockets   []string
	process   *os.Process
	exited    chan struct{}
}

// StartServer starts an S3 server for this test alone, which the test may kill and restart. It marks the test as slow.
func StartServer(t testing.TB) *S3Server {
	t.Helper()
	testenv.Slow(t)
	s := newServer(t)
	t.Cleanup(s.remove)
	return s
}

func newServer(t testing.TB) *S3Server {
	t.Helper()
	s := &S3Server{program: findProgram(t, "weed", installSeaweedfs)}
	var err error
	for range 3 { // another process may take a port before seaweedfs does
		s.dir, err = os.MkdirTemp("", "holon-s3-") //nolint:usetesting // a shared server outlives the test that starts it
		require.NoError(t, err)
		if err = s.choosePorts(); err == nil {
			err = s.start()
		}
		if err == nil {
			break
		}
		s.remove()
	}
	require.NoError(t, err)
	return s
}

func (s *S3Server) choosePorts() error {
	s.portFlags, s.sockets = nil, nil
	for _, part := range []string{"master", "volume", "filer", "s3"} {
		var ports [2]int
		for i := range ports {
			l, err := new(net.ListenConfig).Listen(context.Background(), "tcp", "127.0.0.1:0")
			if err != nil {
				return err
			}
			defer func() { _ = l.Close() }()
			ports[i] = l.Addr().(*net.TCPAddr).Port
		}
		s.addr = fmt.Sprintf("127.0.0.1:%d", ports[0]) // the last iteration, for s3, sets the final value
		s.portFlags = append(s.portFlags, fmt.Sprintf("-%s.port=%d", part, ports[0]), fmt.Sprintf("-%s.port.grpc=%d", part, ports[1]))
		s.sockets = append(s.sockets, fmt.Sprintf("/tmp/seaweedfs-%s-grpc-%d.sock", part, ports[1])) // seaweedfs has no flag for these paths
	}
	return nil
}

const identities = `{"identities": [{"name": "test", "actions": ["Admin", "Read", "Write", "List"],
	"credentials": [{"accessKey": "` + accessKey + `", "secretKey": "` + secretKey + `"}]}]}`

func (s *S3Server) start() error {
	if err := os.WriteFile(filepath.Join(s.dir, "s3.json"), []byte(identities), 0o600); err != nil {
		return err
	}
	log, err := os.Create(filepath.Join(s.dir, "log"))
	if err != nil {
		return err
	}
	defer func() { _ = log.Close() }()
	command := exec.CommandContext(context.Background(), s.program, append([]string{"-logtostderr", "server", "-dir=" + s.dir, "-ip=127.0.0.1", "-ip.bind=127.0.0.1",
		"-master.telemetry=false", "-master.peers=none", "-master.volumeSizeLimitMB=1024", "-volume.max=100", "-volume.minFreeSpace=0",
		"-filer.localSocket=filer.sock", "-s3", "-s3.config=s3.json", "-s3.iam=false", "-s3.port.iceberg=0", "-s3.localSocket=s3.sock"}, s.portFlags...)...)
	command.Dir, command.Stderr, command.SysProcAttr = s.dir, log, killOnThreadExit()
	command.Env = []string{"HOME=" + s.dir, "WEED_MASTER_VOLUME_GROWTH_COPY_1=1", "AWS_EC2_METADATA_DISABLED=true"}
	started, ended := make(chan error), make(chan struct{})
	go func() {
		defer close(ended)
		runtime.LockOSThread()
		defer runtime.UnlockOSThread()
		err := command.Start()
		if started <- err; err == nil {
			_ = command.Wait() // the process only ends by being killed
		}
	}()
	if err := <-started; err != nil {
		return err
	}
	s.process, s.exited = command.Process, ended
	if err := s.waitUntilReady(); err != nil {
		output, _ := os.ReadFile(log.Name())
		return fmt.Errorf("start seaweedfs: %w\n%s", err, output[max(0, len(output)-2000):])
	}
	return nil
}

// waitUntilReady waits until the server accepts an upload.
func (s *S3Server) waitUntilReady() error {
	transport, err := minio.DefaultTransport(false)
	if err != nil {
		return err
	}
	defer transport.CloseIdleConnections()
	client, err := minio.New(s.addr, &minio.Options{Creds: credentials.NewStaticV4(accessKey, secretKey, ""), Region: region, Transport: transport, MaxRetries: 1})
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	for {
		_ = client.MakeBucket(ctx, bucketName, minio.MakeBucketOptions{}) // fails after a restart, because the bucket exists
		if _, err = client.PutObject(ctx, bucketName, "ready", strings.NewReader("x"), 1, minio.PutObjectOptions{}); err == nil {
			return nil
		}
		select {
		case <-s.exited:
			return err
		case <-ctx.Done():
			return err
		case <-time.After(50 * time.Millisecond):
		}
	}
}

// Kill ends the server with SIGKILL, to simulate a crash.
func (s *S3Server) Kill() {
	if s.process != nil {
		_ = s.process.Kill() // the process may have exited already
		<-s.exited
		s.process = nil
	}
	for _, socket := range s.sockets {
		_ = os.Remove(socket)
	}
}

// Restart starts a killed server again, with its previous files and ports.
func (s *S3Server) Restart(t testing.TB) {
	t.Helper()
	require.NoError(t, s.start())
}

func (s *S3Server) remove() {
	s.Kill()
	_ = os.RemoveAll(s.dir)
}
