"""A run of `labtool verify`, from selecting checks to writing the report."""
