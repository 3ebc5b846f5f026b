// Command checker gives the Python harness access to etcd's robustness packages.
//
//	checker record FOLDER TRAFFIC COMPACTS ENDPOINT...
//	checker judge FOLDER TIMEOUT
//	checker relay FAULT LISTEN_ADDRESS ENDPOINT
package main

import (
	"errors"
	"fmt"
	"os"
)

func run(args []string) error {
	switch {
	case len(args) >= 5 && args[0] == "record":
		return record(args[1], args[2], args[3] == "true", args[4:])
	case len(args) == 3 && args[0] == "judge":
		return judge(args[1], args[2])
	case len(args) == 4 && args[0] == "relay":
		return relay(args[1], args[2], args[3])
	}
	return errors.New("the commands are record, judge and relay; main.go has their arguments")
}

func main() {
	if err := run(os.Args[1:]); err != nil {
		fmt.Fprintln(os.Stderr, "checker:", err)
		os.Exit(1)
	}
}
