package loader

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"syscall"

	"holon/configs"
	"holon/configs/runtime/settingtext"
	"holon/transport/runtime/encoding/textfile"
)

const (
	// defaultFileName is the name of the configuration file in the folders that are searched.
	defaultFileName = "holon.yaml"
	// configVariable is the variable that names the configuration file. It is not a setting, because a file cannot choose which file
	// is read.
	configVariable = "HOLON_CONFIG"
	// noFile is the value of --config that disables the file. A file with that name can be given as ./none.
	noFile = "none"
	// MaxFile is the maximum size of a configuration or secret file, in bytes.
	MaxFile = 4 << 20
)

// readConfigFile finds and reads the configuration file. All results are zero if there is no file to read.
func (s Sources) readConfigFile() (path, text string, _ *Error) {
	namedPath, isNamed := s.lookupEnv(configVariable)
	from := Origin{Layer: FromEnv, Name: configVariable}
	if s.File != "" {
		namedPath, isNamed, from = s.File, true, Origin{Layer: FromFlag, Name: "--config"}
	}
	switch {
	case !isNamed:
		return s.searchConfigFile()
	case namedPath == "":
		return "", "", &Error{Origin: from, Message: "the path is empty", Hint: "name a file, or use none to read no file"}
	case namedPath == noFile:
		return "", "", nil
	}
	text, err := s.readFile(namedPath)
	if errors.Is(err, fs.ErrNotExist) {
		e := &Error{Origin: from, Message: "there is no file " + settingtext.Quote(namedPath)}
		if shellPathPattern.MatchString(namedPath) {
			e.Hint = noExpansionHint
		}
		return "", "", e
	}
	if err != nil {
		return "", "", unreadableFileError(namedPath, err)
	}
	return namedPath, text, nil
}

// searchConfigFile reads the first file that exists in the working directory, the user's configuration folder or /etc.
func (s Sources) searchConfigFile() (path, text string, _ *Error) {
	places := []string{defaultFileName}
	if xdg, _ := s.lookupEnv("XDG_CONFIG_HOME"); filepath.IsAbs(xdg) { // XDG requires relative paths to be ignored
		places = append(places, filepath.Join(xdg, "holon", defaultFileName))
	} else if home, _ := s.lookupEnv("HOME"); home != "" {
		places = append(places, filepath.Join(home, ".config", "holon", defaultFileName))
	}
	for _, path := range append(places, filepath.Join(cmp.Or(s.Etc, "/etc"), "holon", defaultFileName)) {
		text, err := s.readFile(path)
		switch {
		case err == nil:
			return path, text, nil
		case errors.Is(err, fs.ErrNotExist), errors.Is(err, syscall.ENOTDIR): // HOME=/dev/null is usual for daemons
		case errors.Is(err, fs.ErrPermission) && !s.canStat(path): // another user's home, as after sudo -u
		default: // the file exists, so skipping it would hide a mistake
			return "", "", unreadableFileError(path, err)
		}
	}
	return "", "", nil
}

// canStat reports whether this user has the permission to check if path exists.
func (s Sources) canStat(path string) bool {
	_, err := os.Stat(s.resolvePath(path))
	return !errors.Is(err, fs.ErrPermission)
}

// resolvePath joins a relative path to the base folder s.Dir.
func (s Sources) resolvePath(path string) string {
	if filepath.IsAbs(path) {
		return path
	}
	return filepath.Join(s.Dir, path)
}

// readFile returns the text of a file of up to MaxFile bytes. Its errors do not repeat the path.
func (s Sources) readFile(path string) (string, error) {
	var content []byte
	f, err := os.Open(s.resolvePath(path))
	if err == nil {
		defer func() { _ = f.Close() }() // nothing was written
		content, err = io.ReadAll(io.LimitReader(f, MaxFile+1))
	}
	if pathErr, ok := errors.AsType[*fs.PathError](err); ok {
		err = pathErr.Err
	}
	if err != nil {
		return "", err
	}
	if len(content) > MaxFile {
		return "", fmt.Errorf("the file is larger than %s", configs.Bytes(MaxFile))
	}
	text, err := textfile.Decode(content)
	return string(text), err
}

func unreadableFileError(path string, err error) *Error {
	return &Error{Origin: Origin{Layer: FromFile, Name: path}, Message: "cannot read the file: " + err.Error()}
}
