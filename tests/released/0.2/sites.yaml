sites:
  A: [m1, m2]           # member names, or a count
  B: 1
links:
  - {between: [A, B], rtt: 40ms, jitter: 4ms, loss: 0.1%}
default: {rtt: 10ms}    # for pairs without a link
