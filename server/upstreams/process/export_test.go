package process

// Sample scans the processes once, as Run does every second.
func (r *Runner) Sample() { r.sample() }
