"""The clients and monitors that run during a drill, and record what they observe."""
