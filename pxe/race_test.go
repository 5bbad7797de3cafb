//go:build race

package pxe_test

const raceDetector = true
