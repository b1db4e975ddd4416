module holdfast.example/tests/kinds

go 1.21

require holdfast.example/proto/go v0.0.0

require (
	github.com/philhofer/fwd v1.1.3-0.20240916144458-20a13a1f6b7c // indirect
	github.com/tinylib/msgp v1.2.5 // indirect
)

replace holdfast.example/proto/go => ../../../../proto/go
