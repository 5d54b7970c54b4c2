#!/bin/bash
ssh node01 cat note | grep "welcome to node01"
