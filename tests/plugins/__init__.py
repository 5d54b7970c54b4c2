"""The pytest plugins that select, schedule and record tests."""
