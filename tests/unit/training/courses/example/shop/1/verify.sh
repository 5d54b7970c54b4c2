#!/bin/sh
[[ $(k -n shop get pod till -o 'jsonpath={.status.phase} {.spec.nodeName}') == "Running node01" ]]
