"""Strategies for Jobs and CronJobs."""
